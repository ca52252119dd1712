package stack

import (
	"strings"
	"testing"

	"github.com/trainjob/controller/test/harness"
)

func TestTheFirstHourIsAsItsPageSays(t *testing.T) {
	t.Parallel()
	reader := env.NewReader(t)
	sections := harness.Guide(t, "first-hour.md")
	for _, section := range sections {
		for i, block := range section.Blocks {
			if strings.Contains(block, "describe tj bert") { // the event comes after the status
				env.AwaitEvent(t, "first-hour", "bert", "Warning/WaitingForRuntime")
			}
			printed := reader.Run(t, block)
			harness.Shows(t, printed, section.Shown[i])
			if t.Failed() {
				t.Fatalf("in section %q", section.Heading)
			}
		}
	}
}
