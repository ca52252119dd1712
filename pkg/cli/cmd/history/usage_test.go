package history_test

import (
	"path/filepath"
	"strings"
	"testing"

	clocktesting "k8s.io/utils/clock/testing"

	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/golden"
	"github.com/trainjob/controller/test/util/life"
)

func TestUsage(t *testing.T) {
	server := startServerWithClock(t, life.Month(builders.Epoch), clocktesting.NewFakePassiveClock(builders.Epoch))

	t.Run("the guide has the output", func(t *testing.T) {
		for _, flags := range []string{"-A --since 28d", "-A --by node --since 28d"} {
			_, out := runCommand(t, server, "usage", strings.Fields(flags)...)
			golden.Section(t, filepath.Join("..", "..", "..", "..", "docs", "admin", "history.md"), "$ kubectl trainjob usage "+flags+"\n", "```", out)
		}
	})

	for flags, want := range map[string]string{
		"-n speech -o csv":                 "namespace,trainjobs,gpu_hours,",
		"-n speech -o json":                `"key": "speech"`,
		"-A --state=Failed":                "100%",
		"-A -l team=none":                  "No TrainJobs found.",
		"-A --by=label:team":               "<none>",
		"-A --by=team":                     `error: invalid by "team": must be namespace, runtime, node, trainjob, or a label's key`,
		"-A --since=soon":                  `error: invalid since "soon": must be a duration such as 30d`,
		"-A --until=2026-01-01":            "since must be earlier than until",
		"-A -o yaml":                       `error: invalid --output value "yaml": must be json or csv`,
		"-A --since=2026-01-01 --until=1d": "From 2026-01-01 00:00:00 UTC until 2026-02-28 12:00:00 UTC.",
	} {
		t.Run(flags, func(t *testing.T) {
			code, out := runCommand(t, server, "usage", strings.Fields(flags)...)
			if !strings.Contains(out, want) || (code != 0) != strings.HasPrefix(out, "error:") {
				t.Errorf("got exit code %d, want %q in the output:\n%s", code, want, out)
			}
		})
	}
}
