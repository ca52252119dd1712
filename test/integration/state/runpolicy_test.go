package state

import (
	"testing"
	"time"

	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

// limitedTo is PyTorch with time limits for jobs that set none; 0 sets none.
func limitedTo(deadline int64, ttl int32) trainer.TrainingRuntimeSpec {
	spec := builders.TorchSpec()
	spec.RunPolicy = &trainer.RunPolicy{}
	if deadline > 0 {
		spec.RunPolicy.ActiveDeadlineSeconds = &deadline
	}
	if ttl > 0 {
		spec.RunPolicy.TTLSecondsAfterFinished = &ttl
	}
	return spec
}

// awaitLimits waits until a job's limits have been recorded with its snapshot.
func awaitLimits(t *testing.T, ns, name string, deadline int64, ttl int32) {
	t.Helper()
	harness.Eventually(t, soon, func() string {
		status := env.Job(t, ns, name).Status
		if status.RuntimeSnapshot == nil {
			return "no snapshot is recorded"
		}
		if d, ttlIs := ptr.Deref(status.Lifecycle.ActiveDeadlineSeconds, 0), ptr.Deref(status.Lifecycle.TTLSecondsAfterFinished, 0); d != deadline || ttlIs != ttl {
			t.Fatalf("deadline %d and TTL %d of job %s are recorded, want %d and %d", d, ttlIs, name, deadline, ttl)
		}
		return nothing
	})
}

func TestLimitsOfTheRuntimeEndAndDeleteAJobThatSetsNone(t *testing.T) {
	t.Parallel()
	env, ns := withoutRuntime(t)
	env.NewRuntime(t, ns, limitedTo(6, 4))
	created := env.Create(t, newJob(ns, "a")).CreationTimestamp.Time
	env.Create(t, newJob(ns, "own", builders.Deadline(300), builders.TTL(200)))
	env.Create(t, newJob(ns, "queued", builders.Suspended(true)))
	awaitLimits(t, ns, "a", 6, 4)
	awaitLimits(t, ns, "own", 300, 200)
	awaitLimits(t, ns, "queued", 6, 4)
	failed := env.AwaitState(t, ns, "a", trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded, soon)
	if took := failed.Status.CompletionTime.Sub(created); took < 6*time.Second || took > 9*time.Second {
		t.Errorf("failed %v after its creation, want 6s", took)
	}
	awaitNoJob(t, ns, "a", soon)
	awaitNoJob(t, ns, "queued", soon)
	if end := env.Job(t, ns, "own").Status; end.State == trainer.TrainJobFailed {
		t.Errorf("a job with limits of its own failed: %s", end.Message)
	}
}

// A later edit of the runtime changes no job, in neither direction.
func TestLimitsOfARuntimeThatIsEditedChangeNoJob(t *testing.T) {
	t.Parallel()
	env, ns := withoutRuntime(t)
	env.NewRuntime(t, ns, limitedTo(0, 0))
	env.NewNamedRuntime(t, ns, "limited", limitedTo(3600, 1800))
	env.Create(t, newJob(ns, "free"))
	env.Create(t, newJob(ns, "limited", builders.Runtime(trainer.TrainingRuntimeKind, "limited")))
	awaitLimits(t, ns, "free", 0, 0)
	awaitLimits(t, ns, "limited", 3600, 1800)
	for _, name := range []string{"torch", "limited"} {
		editRuntime(t, ns, name, func(spec *trainer.TrainingRuntimeSpec) {
			spec.RunPolicy = &trainer.RunPolicy{ActiveDeadlineSeconds: ptr.To[int64](1), TTLSecondsAfterFinished: ptr.To[int32](1)}
		})
	}
	for _, name := range []string{"free", "limited"} {
		awaitJobSet(t, ns, name, "", soon)
		playCompleted(t, ns, name)
		env.AwaitState(t, ns, name, trainer.TrainJobComplete, "", soon)
	}
	harness.Consistently(t, 3*time.Second, func() string {
		awaitLimits(t, ns, "free", 0, 0)
		awaitLimits(t, ns, "limited", 3600, 1800)
		return nothing
	})
}

func TestNothingIsCreatedForAJobWhoseRuntimeComesAfterItsDeadline(t *testing.T) {
	t.Parallel()
	env, ns := withoutRuntime(t)
	before := env.AuditNow(t)
	job := env.Create(t, newJob(ns, "a"))
	env.AwaitState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForRuntime, soon)
	harness.Eventually(t, soon, func() string {
		if time.Since(job.CreationTimestamp.Time) < 3*time.Second {
			return "the job is too young"
		}
		return nothing
	})
	env.NewRuntime(t, ns, limitedTo(2, 0))
	env.AwaitState(t, ns, "a", trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded, soon)
	if created := requests(t, before, ns, cluster.AuditFilter{Verbs: []string{"create"}, Resource: "jobsets"}); len(created) > 0 {
		t.Errorf("a JobSet was created:\n%s", listed(created))
	}
}
