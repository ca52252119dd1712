package ttl

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

const deleteJob = "delete trainjobs"

var (
	withComplete        = builders.State(trainer.TrainJobComplete, "AllJobsCompleted", builders.Time(10))
	managedByMultiKueue = builders.ManagedBy("kueue.x-k8s.io/multikueue")
)

// fixture holds a controller and a fake cluster. The TrainJob under test is named "a".
type fixture struct {
	*ct.Fixture
	c *Controller
}

func runWithFixture(t *testing.T, name string, test func(*testing.T, *fixture)) {
	ct.Run(t, name, func(t *testing.T, f *ct.Fixture) {
		c := NewController(f.Config)
		f.ShutDownOnCleanup(c.queue)
		test(t, &fixture{Fixture: f, c: c})
	})
}

func (f *fixture) job() *trainer.TrainJob { return ct.Live(f.Fixture, builders.TrainJob("a")) }

func (f *fixture) trySync(requests ...string) (time.Duration, error) {
	f.T.Helper()
	requeueAfter, err := f.c.syncHandler(f.T.Context(), cache.NewObjectName(builders.Namespace, "a"))
	f.ExpectRequests(requests...)
	return requeueAfter, err
}

func (f *fixture) sync(wantRequeue time.Duration, requests ...string) {
	f.T.Helper()
	requeueAfter, err := f.trySync(requests...)
	f.Must(err)
	ct.Expect(f.T, "requeue delay", wantRequeue, requeueAfter)
	f.SyncCaches()
}

func (f *fixture) expectSyncError(want controller.ErrorClass, requests ...string) {
	f.T.Helper()
	if _, err := f.trySync(requests...); err == nil || controller.Classify(err) != want {
		f.T.Errorf("Got error %v, want error class %d", err, want)
	}
}

func (f *fixture) expectBackgroundDeletion(request string) {
	f.T.Helper()
	policy := f.Last(request).(clienttesting.DeleteAction).GetDeleteOptions().PropagationPolicy
	ct.Expect(f.T, "propagation policy", new(metav1.DeletePropagationBackground), policy)
}

func TestWallClockTimers(t *testing.T) {
	runWithFixture(t, "uses the wall clock", func(t *testing.T, f *fixture) {
		_, ok := f.c.clock.(controller.WallClock)
		ct.Expect(t, "wall clock", true, ok)
	})
}

func TestSyncTTL(t *testing.T) {
	runWithFixture(t, "deletes the TrainJob when its TTL expires", func(t *testing.T, f *fixture) {
		f.Set(builders.TrainJob("a", builders.TTL(60), withComplete))
		f.sync(70 * time.Second) // The finish time is in the future.
		f.Step(73 * time.Second)
		f.sync(0, deleteJob)
		f.expectBackgroundDeletion(deleteJob)
		f.ExpectEvents("Normal TTLExpired Deleted the TrainJob 60 seconds")
		_, delay := f.Metric("ttl_deletion_delay_seconds")
		ct.Expect(t, "enforcement delay", 3, delay)
		f.sync(0)
	})

	runWithFixture(t, "deletes the TrainJob at the expiry, and not before", func(t *testing.T, f *fixture) {
		f.Set(builders.TrainJob("a", builders.TTL(60), withComplete))
		f.Step(70*time.Second - time.Nanosecond)
		f.sync(time.Nanosecond)
		f.Step(time.Nanosecond)
		f.sync(0, deleteJob)
	})

	runWithFixture(t, "deletes with UID and resourceVersion preconditions", func(t *testing.T, f *fixture) {
		f.Set(builders.TrainJob("a", builders.TTL(0), withComplete))
		f.Step(10 * time.Second)
		f.SetLive(f.job())
		f.expectSyncError(controller.Stale, deleteJob)
		preconditions := f.Last(deleteJob).(clienttesting.DeleteAction).GetDeleteOptions().Preconditions
		ct.Expect(t, "UID precondition", &f.job().UID, preconditions.UID)
		f.DeleteLive(f.job())
		f.sync(0, deleteJob)
		f.ExpectEvents()
		f.ExpectCount(0, "ttl_deletion_delay_seconds")
	})

	for name, opts := range map[string][]builders.TrainJobOption{
		"has no TTL":               {withComplete},
		"has not finished":         {builders.TTL(0)},
		"is being deleted":         {builders.TTL(0), withComplete, builders.MarkDeleted()},
		"is managed by MultiKueue": {builders.TTL(0), withComplete, managedByMultiKueue},
		"is a MultiKueue copy": {builders.TTL(0), withComplete, func(job *trainer.TrainJob) {
			job.Labels = map[string]string{"kueue.x-k8s.io/multikueue-origin": "multikueue"}
		}},
	} {
		runWithFixture(t, "ignores a TrainJob that "+name, func(t *testing.T, f *fixture) {
			f.Set(builders.TrainJob("a", opts...))
			f.Step(time.Hour)
			f.sync(0)
		})
	}
}

func TestNewController(t *testing.T) {
	runWithFixture(t, "sets every field", func(t *testing.T, f *fixture) {
		ct.ExpectFieldsSet(t, f.c)
	})
}
