package jobset

import (
	"strings"
	"testing"

	"k8s.io/client-go/tools/cache"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/builders"
)

// However many jobs finish at once, no other job stands in one line with them.
func TestJobsThatHaveFinishedHaveAQueueOfTheirOwn(t *testing.T) {
	f := newFixture(t, builders.TrainJob("a"))
	f.cached("trainjobs",
		builders.TrainJob("failed", builders.State(trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded, builders.At(1))),
		builders.TrainJob("complete", builders.State(trainer.TrainJobComplete, "AllJobsCompleted", builders.At(1))),
		builders.TrainJob("running", builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.At(1))),
	)
	queue, cleanup := 0, 0
	for _, step := range []struct {
		name           string
		queue, cleanup int // how many more keys wait
	}{
		{"a", 1, 0}, {"running", 1, 0}, {"failed", 0, 1}, {"complete", 0, 1},
		{"gone", 1, 1}, // both forget it
	} {
		queue, cleanup = queue+step.queue, cleanup+step.cleanup
		f.controller.enqueue(cache.ObjectName{Namespace: theJob.Namespace, Name: step.name})
		if got := f.controller.queue.Len(); got != queue {
			t.Errorf("%s: %d jobs wait for their JobSet, want %d", step.name, got, queue)
		}
		if got := f.controller.cleanup.Len(); got != cleanup {
			t.Errorf("%s: %d jobs wait to be cleaned up after, want %d", step.name, got, cleanup)
		}
	}
}

// What a queue holds may have changed its state, or be another job of that name.
func TestAJobInTheOtherQueueIsHandedOver(t *testing.T) {
	finished := builders.TrainJob("a", builders.State(trainer.TrainJobComplete, "AllJobsCompleted", builders.At(1)))
	f := newFixture(t, finished)
	if result, err := f.controller.sync(t.Context(), theJob); err != nil || result.After != 0 || f.controller.cleanup.Len() != 1 {
		t.Errorf("a finished job: got %v, %v, and %d jobs wait to be cleaned up after, want 1", result, err, f.controller.cleanup.Len())
	}
	f = newFixture(t, builders.TrainJob("a"))
	if result, err := f.controller.syncFinished(t.Context(), theJob); err != nil || result.After != 0 || f.controller.queue.Len() != 1 {
		t.Errorf("an unfinished job: got %v, %v, and %d jobs wait for their JobSet, want 1", result, err, f.controller.queue.Len())
	}
	f.wantWrites()
}

func TestAJobThatIsGoneIsForgotten(t *testing.T) {
	job := builders.TrainJob("a")
	f := newFixture(t, job)
	c := f.controller
	c.created.Put(job, builders.JobSetOf(job))
	c.released.Put(job, struct{}{})
	c.shouldWarn(job, "patches", "one")
	if err := f.caches["trainjobs"].Delete(job); err != nil {
		t.Fatal(err)
	}
	if _, err := f.sync(); err != nil {
		t.Fatal(err)
	}
	_, created := c.created.Get(job)
	_, released := c.released.Get(job)
	_, warned := c.warned.Get(job)
	if created || released || warned {
		t.Errorf("remembered are the JobSet: %t, the PodGroup: %t, warnings: %t", created, released, warned)
	}
}

func TestAJobIsLargeByItsSnapshotOrByItsSpec(t *testing.T) {
	long := strings.Repeat("x", largeBytes)
	for name, tc := range map[string]struct {
		argument, inSnapshot string
		want                 bool
	}{
		"a usual job":      {},
		"a large snapshot": {inSnapshot: long, want: true},
		"a large spec":     {argument: long, want: true},
	} {
		job := builders.TrainJob("a", builders.Trainer(trainer.Trainer{Args: []string{tc.argument}}))
		f, snapshot := newFixture(t, job), snapshotOf(t, job)
		snapshot.Data[runtimesnapshot.DataKey] += tc.inSnapshot
		f.cached("configmaps", snapshot)
		if got := f.controller.large(cache.MetaObjectToName(job)); got != tc.want {
			t.Errorf("%s is large: %t", name, got)
		}
	}
}

func TestAJobBecomesLargeWithANewGeneration(t *testing.T) {
	job := builders.TrainJob("a", builders.Trainer(trainer.Trainer{}))
	f, key := newFixture(t, job), cache.MetaObjectToName(job)
	f.cached("configmaps", snapshotOf(t, job))
	before := f.controller.large(key)
	grown := job.DeepCopy()
	grown.Generation++
	grown.Spec.Trainer.Args = []string{strings.Repeat("x", largeBytes)}
	f.cached("trainjobs", grown)
	if after := f.controller.large(key); before || !after {
		t.Errorf("large before the change: %t, after it: %t", before, after)
	}
}
