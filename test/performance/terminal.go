package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// compare runs each command maxRounds times, but starts no round after maxCompareTime.
const (
	maxRounds      = 7
	maxCompareTime = 10 * time.Second
)

// terminal runs a user's commands.
type terminal struct {
	// kubectl and plugin are the paths of the binaries.
	kubectl string
	plugin  string
	// env selects the cluster.
	env []string
}

// invocation is a command line and what it must yield.
type invocation struct {
	args     []string
	exitCode int
	// count is how often the output must contain text.
	text  string
	count int
}

// run returns the combined output of a command, and how long it took.
func (t *terminal) run(ctx context.Context, command invocation) (string, time.Duration, error) {
	cmd := exec.CommandContext(ctx, command.args[0], command.args[1:]...)
	cmd.Env = slices.Concat(os.Environ(), t.env)

	start := time.Now()
	data, err := cmd.CombinedOutput()
	took := time.Since(start)

	out := string(data)
	if cmd.ProcessState.ExitCode() != command.exitCode {
		return "", 0, fmt.Errorf("%q did not exit with code %d (%v):\n%.1000s", command.args, command.exitCode, err, out)
	}
	if got := strings.Count(out, command.text); command.text != "" && got != command.count {
		return "", 0, fmt.Errorf("%q printed %q %d times, want %d:\n%.1000s", command.args, command.text, got, command.count, out)
	}

	return out, took, nil
}

// compare runs two commands in turn, and records the median time of each and their ratio.
// The name of that metric is "OURS / BASELINE", and its parts name the times.
func (t *terminal) compare(ctx context.Context, rec *recorder, ratio string, ours, baseline invocation) error {
	var seconds [2][]float64
	start := time.Now()
	for round := 0; round < maxRounds && time.Since(start) < maxCompareTime; round++ {
		for i, command := range []invocation{ours, baseline} {
			_, took, err := t.run(ctx, command)
			if err != nil {
				return err
			}
			seconds[i] = append(seconds[i], took.Seconds())
		}
	}

	name, baselineName, _ := strings.Cut(ratio, " / ")
	rec.add(name, "s", median(seconds[0]))
	rec.add(baselineName, "s", median(seconds[1]))
	rec.add(ratio, "×", median(seconds[0])/median(seconds[1]))

	return nil
}
