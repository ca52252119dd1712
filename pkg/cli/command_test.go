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
