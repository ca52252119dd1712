// Package wiring checks that a binary passes each of its flags to the component that uses it.
package wiring

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/pflag"
	cliflag "k8s.io/component-base/cli/flag"
)

// Check describes a setting that a component received because of a flag.
type Check struct {
	Flag string
	Got  any
	Want any
}

// Parse parses args into the flags of all sections.
func Parse(t *testing.T, sections cliflag.NamedFlagSets, args ...string) {
	t.Helper()
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	for _, section := range sections.FlagSets {
		flags.AddFlagSet(section)
	}
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
}

// Verify runs the checks on parsed flags. Each flag must have a check and a value other than its default, or be listed in
// testedElsewhere. The sections that component-base defines are exempt.
func Verify(t *testing.T, sections cliflag.NamedFlagSets, checks []Check, testedElsewhere []string) {
	t.Helper()
	checked := map[string]bool{}
	for _, check := range checks {
		checked[check.Flag] = true
		if diff := cmp.Diff(check.Want, check.Got); diff != "" {
			t.Errorf("--%s did not reach its component (-want +got):\n%s", check.Flag, diff)
		}
	}

	for name, section := range sections.FlagSets {
		if slices.Contains([]string{"global", "logs", "leader election"}, name) {
			continue
		}
		section.VisitAll(func(f *pflag.Flag) {
			switch {
			case slices.Contains(testedElsewhere, f.Name):
			case !checked[f.Name]:
				t.Errorf("--%s has no check: add one to %s", f.Name, t.Name())
			case f.Value.String() == f.DefValue:
				t.Errorf("--%s has its default value %q: set another one in %s", f.Name, f.DefValue, t.Name())
			}
		})
	}
}
