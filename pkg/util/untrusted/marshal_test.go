package untrusted

import (
	"maps"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestMarshalYAML(t *testing.T) {
	texts := []string{"plain", "\x00\x1b", "\x7f", "a\u0085b", "\u009f", "\ufeff\ufffe\uffff", `\":`, strings.Repeat("<", 200)}
	for length := maxImplicitKeyLength - 4; length <= maxImplicitKeyLength; length++ {
		texts = append(texts, strings.Repeat("k", length))
	}

	for _, text := range texts {
		want := map[string]string{text: text}
		var got map[string]string

		document, err := MarshalYAML(want)
		if err == nil {
			err = yaml.Unmarshal(document, &got)
		}
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("%.20q (%d bytes): got %.20q and error %v, want the same key and value", text, len(text), got, err)
		}
	}
}
