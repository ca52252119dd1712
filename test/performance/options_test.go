package main

import (
	"slices"
	"strings"
	"testing"
)

func TestOptions(t *testing.T) {
	cases := map[string]struct {
		args    []string
		check   func(*options) bool
		wantErr string
	}{
		"defaults": {check: func(o *options) bool {
			return slices.Equal(o.scenarios, scenarios) && o.life == 300
		}},
		"-n overrides all sizes": {args: []string{"-n", "7"}, check: func(o *options) bool {
			return o.life == 7 && slices.Equal(o.scale, []int{7}) && o.pods == 7 && o.neighbors == 7
		}},
		"unknown scenario":    {args: []string{"-scenarios", "life,lives"}, wantErr: `"lives": must be one of life, scale`},
		"peer without a name": {args: []string{"-peer", "/opt/manager --kubeconfig={kubeconfig}"}, wantErr: "must be NAME=COMMAND"},
		"reserved peer name":  {args: []string{"-peer", "ours=/opt/manager"}, wantErr: `"ours" is already in use`},
		"invalid number":      {args: []string{"-scale", "10,x"}, wantErr: `-scale value "x": must be a positive integer`},
		"descending sizes":    {args: []string{"-scale", "10,5"}, wantErr: `-scale value "10,5": must be in ascending order`},
		"zero duration":       {args: []string{"-idle", "0s"}, wantErr: "must be greater than 0"},
		"positional argument": {args: []string{"life"}, wantErr: `"life"`},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			o, err := parseOptions(tc.args)
			if tc.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), tc.wantErr) {
					t.Fatalf("got %v, want an error containing %q", err, tc.wantErr)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if !tc.check(o) {
				t.Errorf("unexpected options: %+v", o)
			}
		})
	}
}
