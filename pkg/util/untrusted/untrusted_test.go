package untrusted

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"
)

func TestCheckQuantities(t *testing.T) {
	type object struct {
		CPU  resource.Quantity
		Text string
	}
	nines := strings.Repeat("9", maxDigits)
	for document, wantErr := range map[string]bool{
		`{"cpu":"1e-999"}`:                 false,
		`{"cpu":"1e-9999"}`:                true,
		`{"cpu":" 1.E+9999 "}`:             true,
		`{"cpu":1e9999}`:                   true,
		`{"cpu":"` + nines + `"}`:          false,
		`{"cpu":"9` + nines + `Gi"}`:       true,
		`{"cpu":1,"text":"12e45678"}`:      false,
		`{"text":"\ue0001 \u001e2345"}`:    false,
		`{"text":"1e9999","cpu":"1e9999"}`: true,
	} {
		if err := Unmarshal([]byte(document), new(object)); (err != nil) != wantErr {
			t.Errorf("%s: got error %v, wantErr %t", document, err, wantErr)
		}
	}
}

func TestCheckAliases(t *testing.T) {
	for document, wantErr := range map[string]bool{
		"a: &a x\nb: [{c: *a}]":       true,
		"a: &a {x: 1}\nb: {<<: *a}":   true,
		"a: [&a x, *a":                true,
		"run: make && ls *.pt":        false,
		"text: |\n  a: &a x\n  b: *a": false,
	} {
		if err := UnmarshalYAML(document, new(any)); (err != nil) != wantErr {
			t.Errorf("%q: got error %v, wantErr %t", document, err, wantErr)
		}
	}
}
