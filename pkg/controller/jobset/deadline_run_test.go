package jobset

import (
	"context"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/controller/failedpods"
	"github.com/trainjob/controller/pkg/controller/logs"
	"github.com/trainjob/controller/pkg/controller/ttl"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

const deleteTrainJob = "delete trainjobs"

var (
	withComplete         = builders.State(trainer.TrainJobComplete, "AllJobsCompleted", builders.Time(10))
	withDeadlineExceeded = builders.State(trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded, builders.Epoch)
	withExternalRuntime  = builders.ExternalRuntime("example.com", "Slurm", "big")
	managedByMultiKueue  = builders.ManagedBy("kueue.x-k8s.io/multikueue")
)

// deadlineFixture holds a controller and a fake cluster. The TrainJob under test is named "a".
type deadlineFixture struct {
	*ct.Fixture
	c *Controller
}

func runDeadlineTest(t *testing.T, name string, test func(*testing.T, *deadlineFixture)) {
	ct.Run(t, name, func(t *testing.T, f *ct.Fixture) {
		f.Config.SaveLogs = true
		c := NewController(f.Config, &controller.SnapshotErrors{}, &failedpods.Store{}, logs.NewController(f.Config), nil)
		f.ShutDownOnCleanup(c.queue)
		f.ShutDownOnCleanup(c.deadlineQueue)
		t.Cleanup(func() { c.logs.Run(t.Context()) }) // The context is canceled before cleanup, so this only shuts down the queue.
		test(t, &deadlineFixture{Fixture: f, c: c})
	})
}

func (f *deadlineFixture) job() *trainer.TrainJob { return ct.Live(f.Fixture, builders.TrainJob("a")) }

func (f *deadlineFixture) trySync(requests ...string) (time.Duration, error) {
	f.T.Helper()
	requeueAfter, err := f.c.syncDeadline(f.T.Context(), cache.NewObjectName(builders.Namespace, "a"))
	f.ExpectRequests(requests...)
	return requeueAfter, err
}

func (f *deadlineFixture) sync(wantRequeue time.Duration, requests ...string) {
	f.T.Helper()
	requeueAfter, err := f.trySync(requests...)
	f.Must(err)
	ct.Expect(f.T, "requeue delay", wantRequeue, requeueAfter)
	f.SyncCaches()
}

func (f *deadlineFixture) expectSyncError(want controller.ErrorClass, requests ...string) {
	f.T.Helper()
	if _, err := f.trySync(requests...); err == nil || controller.Classify(err) != want {
		f.T.Errorf("Got error %v, want error class %d", err, want)
	}
}

func (f *deadlineFixture) expectBackgroundDeletion(request string) {
	f.T.Helper()
	policy := f.Last(request).(clienttesting.DeleteAction).GetDeleteOptions().PropagationPolicy
	ct.Expect(f.T, "propagation policy", new(metav1.DeletePropagationBackground), policy)
}

func (f *deadlineFixture) runTTLController(ctx context.Context) {
	ttl.NewController(f.Config).Run(ctx, 1)
}

func TestWallClockTimers(t *testing.T) {
	config := controller.Config{Clock: clock.RealClock{}}
	c := NewController(config, &controller.SnapshotErrors{}, &failedpods.Store{}, logs.NewController(config), nil)
	t.Cleanup(func() {
		c.logs.Run(t.Context())
		c.queue.Run(t.Context(), 0)
		c.deadlineQueue.Run(t.Context(), 0)
	})
	if now := c.wallClock.Now().String(); strings.Contains(now, " m=") {
		t.Errorf("Now() = %s, want no monotonic clock reading", now)
	}
}

func TestRunDeadlines(t *testing.T) {
	start := func(f *deadlineFixture) {
		f.Start(func(ctx context.Context) { f.c.RunDeadlines(ctx, 1) }, f.runTTLController)
	}

	runDeadlineTest(t, "enforces a long deadline and the TTL at their expiration times", func(t *testing.T, f *deadlineFixture) {
		job := builders.TrainJob("a", builders.Deadline(3*3600), builders.TTL(30))
		f.SetLive(job, builders.JobSet(job))
		start(f)
		f.Step(3*time.Hour - time.Millisecond)
		f.ExpectRequests()
		f.Step(time.Millisecond)
		f.ExpectRequests(getJobSet, writeStatus, deleteJobSet)
		f.Step(30*time.Second - time.Millisecond)
		f.ExpectRequests()
		f.Step(time.Millisecond)
		f.ExpectRequests(deleteTrainJob)
	})

	runDeadlineTest(t, "resets the timer for a recreated TrainJob", func(t *testing.T, f *deadlineFixture) {
		start(f)
		f.Set(builders.TrainJob("a", builders.Deadline(10)))
		f.Set(builders.TrainJob("a", builders.Deadline(20), builders.UID("new")))
		f.Step(10 * time.Second)
		f.ExpectRequests()
		f.Step(10 * time.Second)
		f.ExpectRequests(getJobSet, writeStatus)
	})

	runDeadlineTest(t, "deletes a JobSet that appears after the deadline", func(t *testing.T, f *deadlineFixture) {
		start(f)
		f.Set(builders.TrainJob("a", withDeadlineExceeded), builders.JobSet(builders.TrainJob("other")))
		f.Set(builders.JobSet(f.job()))
		f.ExpectRequests(deleteJobSet)
	})

	runDeadlineTest(t, "does not enqueue a TrainJob without a deadline or TTL", func(t *testing.T, f *deadlineFixture) {
		start(f)
		f.Set(builders.TrainJob("a"))
		f.Set(builders.JobSet(f.job()))
		f.ExpectCount(0, "sync_duration_seconds")
	})
}
