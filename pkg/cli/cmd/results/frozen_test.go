//go:build unix

package results

import (
	"bytes"
	"cmp"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trainjob/controller/test/frozen"
)

func TestFrozenRecords(t *testing.T) {
	// The first launchers wrote no record. Later recordings have the settings, and the marker of a failed pod.
	const withoutRecord = "results:gpt;;Unknown;the newest run has no record;;;"
	const latest = "results:gpt;restarted;Unfinished;not all pods have succeeded: pod-1;lr;0.3;2"
	earlier := map[frozen.Recording]string{
		"dd4b2c9b": withoutRecord,
		"0b4a343c": withoutRecord,
		"80ce7d8b": withoutRecord,
		"5016bb0b": "results:gpt;restarted;Complete;;;;",
	}

	frozen.ForEachRecording(t, func(t *testing.T, r frozen.Recording) {
		c := newClaim(t)
		extract := exec.CommandContext(t.Context(), "tar", "-x", "--no-same-owner", "-C", c.root)
		extract.Stdin = bytes.NewReader(r.Read(t, frozen.WorkdirFile))
		must(t, extract.Run())
		c.root = filepath.Join(c.root, "workdir")

		fields := []string{"workdir", "name", "state", "message", "labels.sweep", "env.LR", "nodes"}
		got, warnings, err := c.run(".", "-o jsonpath={.items[*]."+strings.Join(fields, "};{.items[*].")+"}")
		if want := cmp.Or(earlier[r], latest); got != want || warnings != "" || err != nil {
			t.Errorf("got %q, warnings %q and error %v, want %q", got, warnings, err, want)
		}
	})
}
