package trainjob

import (
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestFailureMessage(t *testing.T) {
	cause := &trainer.Failure{Reason: trainer.FailureError, ExitCode: new(int32(3))}
	for explanation, want := range map[string]string{
		"jobset failed due to one or more job failures": "JobSet failed due to one or more job failures",
		"applying FailJobSet failure policy action":     "Applying FailJobSet failure policy action",
	} {
		if got := FailureMessage(cause, explanation); got != DescribeFailure(cause)+". "+want {
			t.Errorf("got message %q, want the cause followed by %q", got, want)
		}
	}
}
