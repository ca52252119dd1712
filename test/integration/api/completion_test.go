package api

import (
	"slices"
	"strings"
	"testing"

	"github.com/trainjob/controller/test/builders"
)

// kubectl asks a program beside the plugin, which asks the plugin, which asks the cluster.
func TestTheTabKeyCompletesCommandsAndNames(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	for _, name := range []string{"bert", "llama"} {
		job := builders.TrainJob(name)
		job.Namespace = namespace
		env.Create(t, job)
	}
	reader := env.NewReader(t)
	reader.AddPlugin(t)
	for typed, want := range map[string][]string{
		"wh":                                   {"where"},
		"status -n " + namespace + " ''":       {"bert", "llama"},
		"logs -n " + namespace + " bert --ran": {"--rank"},
	} {
		out := reader.Run(t, "kubectl __complete trainjob "+typed+" 2>/dev/null")
		var offered []string
		for line := range strings.Lines(out) {
			word, _, _ := strings.Cut(strings.TrimSpace(line), "\t")
			if !strings.HasPrefix(word, ":") { // what the shell is to do with the rest
				offered = append(offered, word)
			}
		}
		if !slices.Equal(offered, want) {
			t.Errorf("after kubectl trainjob %s the Tab key offers %v, want %v", typed, offered, want)
		}
	}
}
