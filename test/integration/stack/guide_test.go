package stack

import (
	"testing"

	"github.com/trainjob/controller/test/util/harness"
)

func TestQuickstart(t *testing.T) {
	t.Parallel()
	shell := env.NewShell(t)
	shell.AddPlugin(t)
	sections := harness.Guide(t, "getting-started/quickstart.md")
	for _, section := range sections {
		for i, block := range section.Blocks {
			printed := shell.Run(t, block)
			harness.ExpectOutput(t, printed, section.Output[i])
			if t.Failed() {
				t.Fatalf("section %q failed", section.Heading)
			}
		}
	}
}
