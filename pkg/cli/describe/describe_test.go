package describe

import (
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/inspect"
)

func TestRetryHint(t *testing.T) {
	const traceback = "Traceback (most recent call last):\n  File \"train.py\", line 3, in <module>\n"
	for message, wantFlags := range map[string]string{
		traceback + "TypeError: unsupported operand":                               "",
		"[rank1]: ModuleNotFoundError: No module named 'timm'":                     "",
		traceback + "OSError: [Errno 116] Stale file handle":                       " --retries 3",
		"KeyError: 'a'\n\nDuring handling:\n\n" + traceback + "TimeoutError: read": " --retries 3",
		"Killed": " --retries 3",
	} {
		var out strings.Builder
		RetryHint(output.NewWriter(&out), &inspect.Status{
			State:        trainer.TrainJobFailed,
			Source:       inspect.Source{Workdir: "results:a"},
			BackoffLimit: new(int32(0)),
			Recovery:     trainer.RecoveryStatus{CountedFailures: 1},
			LastFailure:  &trainer.Failure{Message: message},
		})
		if want := "  --workdir results:a" + wantFlags + "\n"; !strings.HasSuffix(out.String(), want) {
			t.Errorf("%q: got the hint %q, want it to end with %q", message, out.String(), want)
		}
	}
}

func TestRetryHintFitsTheCause(t *testing.T) {
	hint := func(failure trainer.Failure) string {
		var out strings.Builder
		RetryHint(output.NewWriter(&out), &inspect.Status{
			State:        trainer.TrainJobFailed,
			Source:       inspect.Source{Workdir: "results:a"},
			BackoffLimit: new(int32(0)),
			Recovery:     trainer.RecoveryStatus{CountedFailures: 1},
			LastFailure:  &failure,
		})

		return out.String()
	}

	if got := hint(trainer.Failure{Reason: trainer.FailureOOMKilled}); !strings.Contains(got, "--memory") || strings.Contains(got, "--retries") {
		t.Errorf("got the hint %q after an OOM kill, want --memory instead of --retries", got)
	}
	if got := hint(trainer.Failure{Message: "OSError: no data\n" + launch.NothingSaved}); got != "" {
		t.Errorf("got the hint %q for a run without files, want none", got)
	}
}
