package cli

import (
	"strings"
	"testing"

	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/trainjob/controller/test/util/clidocs"
	"github.com/trainjob/controller/test/util/golden"
)

func TestHelpOfBoolFlags(t *testing.T) {
	streams, _, out, _ := genericiooptions.NewTestIOStreams()
	code := RunContext(t.Context(), []string{"run", "--help"}, streams)
	if help := out.String(); code != 0 || !strings.Contains(help, "-d, --detach  ") || strings.Contains(help, "false") {
		t.Errorf("got exit code %d, want 0 and boolean flags without values:\n%s", code, help)
	}
}

func TestKubectlHints(t *testing.T) {
	for args, want := range map[string]string{
		"list -A":               "kubectl get trainjobs",
		"-n team get a -o yaml": "kubectl get trainjob NAME",
		"describe a":            "kubectl describe trainjob NAME",
		"delete a":              "kubectl delete trainjob NAME",
		"stats a":               "Did you mean",
	} {
		streams, _, _, errs := genericiooptions.NewTestIOStreams()
		code := RunContext(t.Context(), strings.Fields(args), streams)
		if got := errs.String(); code != 1 || !strings.Contains(got, "unknown command") || !strings.Contains(got, want) {
			t.Errorf("%s: got exit code %d and %q, want 1 and an unknown command with %q", args, code, got, want)
		}
	}
}

func TestCommandsAreGrouped(t *testing.T) {
	for _, cmd := range NewCommand(genericiooptions.NewTestIOStreamsDiscard()).Commands() {
		if cmd.GroupID == "" && cmd.Name() != "version" {
			t.Errorf("command %s is in no group of the help", cmd.Name())
		}
	}
}

func TestFlagDocs(t *testing.T) {
	golden.File(t, "../../docs/reference/kubectl-trainjob.md", clidocs.Page(NewCommand(genericiooptions.NewTestIOStreamsDiscard())))
}
