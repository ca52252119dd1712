package app

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/pflag"

	"github.com/trainjob/controller/pkg/preflight/checks"
)

func TestListSeparators(t *testing.T) {
	for name, value := range map[string]string{
		"commas":               "a,b c",
		"spaces around commas": " a , b c ",
		"lines":                "a\nb c\n",
		"Windows lines":        "a\r\n\tb c\r\n",
		"empty entries":        ",a,\n\n ,b c,",
	} {
		t.Run(name, func(t *testing.T) {
			o := &options{Config: checks.Config{Logf: t.Logf}}
			lists := map[string]*[]string{
				"PREFLIGHT_SKIP":          &o.Skip,
				"PREFLIGHT_REQUIRE":       &o.Require,
				"PREFLIGHT_WARN_ONLY":     &o.WarnOnly,
				"PREFLIGHT_STORAGE_PATHS": &o.StoragePaths,
				"PREFLIGHT_MOUNTS":        &o.Mounts,
			}
			for variable := range lists {
				o.Environ = append(o.Environ, variable+"="+value)
			}

			flags := pflag.NewFlagSet("run", pflag.ContinueOnError)
			o.addFlags(flags)
			if err := o.applyEnvironment(flags); err != nil {
				t.Fatal(err)
			}

			for variable, got := range lists {
				if diff := cmp.Diff([]string{"a", "b c"}, *got); diff != "" {
					t.Errorf("unexpected entries of %s (-want +got):\n%s", variable, diff)
				}
			}
		})
	}
}
