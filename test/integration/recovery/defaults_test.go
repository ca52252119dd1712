package recovery

import (
	"fmt"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// A runtime of Kubeflow Trainer needs only a backoff limit. The peer of the crashed pod keeps running, as it does with NCCL.
func TestOnlyBackoffLimit(t *testing.T) {
	t.Parallel()
	const limit = 3
	f := newFixture(t, bundledRuntime(t, torchRuntime, withTrainerDefaults), withBackoffLimit(limit))

	for attempt := 1; attempt <= limit+1; attempt++ {
		_, pods := f.waitForAttempt(int32(attempt))
		log := fmt.Sprintf("start %d\n%s", attempt, traceback)
		podLogs.Store(pods[1].Name, func() string { return log })
		kubelet.exitContainer(pods[1], mainContainer, exit{code: 1, log: log})
		f.waitForSavedLog(attempt, fmt.Sprint("start ", attempt))
	}

	expectCounts(t, f.waitForFinished(trainer.TrainJobFailed, trainer.ReasonBackoffLimitExceeded, exception), limit, limit+1)
	if got, want := len(f.podsEverCreated()), 2*(limit+1); got != want {
		t.Errorf("got %d pods, want %d", got, want)
	}
}
