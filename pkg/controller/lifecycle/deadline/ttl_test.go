package deadline

import (
	"testing"
	"time"

	clienttesting "k8s.io/client-go/testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

func TestSyncTTL(t *testing.T) {
	runWithFixture(t, "deletes the TrainJob when its TTL expires", func(t *testing.T, f *fixture) {
		f.Set(builders.TrainJob("a", builders.TTL(60), withComplete))
		f.sync(f.c.syncTTL, 70*time.Second) // The finish time is in the future.
		f.Step(73 * time.Second)
		f.sync(f.c.syncTTL, 0, deleteJob)
		f.expectBackgroundDeletion(deleteJob)
		f.ExpectEvents("Normal TTLExpired Deleted the TrainJob 60 seconds")
		_, delay := f.Metric("ttl_deletion_delay_seconds")
		ct.Expect(t, "enforcement delay", 3, delay)
		f.sync(f.c.syncTTL, 0)
	})

	runWithFixture(t, "deletes with UID and resourceVersion preconditions", func(t *testing.T, f *fixture) {
		f.Set(builders.TrainJob("a", builders.TTL(0), withComplete))
		f.Step(10 * time.Second)
		f.SetLive(f.job())
		f.expectSyncError(f.c.syncTTL, controller.Stale, deleteJob)
		preconditions := f.Last(deleteJob).(clienttesting.DeleteAction).GetDeleteOptions().Preconditions
		ct.Expect(t, "UID precondition", &f.job().UID, preconditions.UID)
		f.DeleteLive(f.job())
		f.sync(f.c.syncTTL, 0, deleteJob)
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
			f.sync(f.c.syncTTL, 0)
		})
	}
}
