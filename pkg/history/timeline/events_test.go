package timeline

import (
	"testing"

	"github.com/trainjob/controller/pkg/controller"
)

func TestEventReasonsMatchTheController(t *testing.T) {
	for got, want := range map[string]string{
		EventCompleted: controller.EventCompleted,
		EventFailed:    controller.EventFailed,
	} {
		if got != want {
			t.Errorf("the history expects the event reason %q, but the controller records %q", got, want)
		}
	}
}
