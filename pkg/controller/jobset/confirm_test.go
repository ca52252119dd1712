package jobset

import (
	"errors"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/jobstatus"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

// A drained pod can exit with code 0, so a completed JobSet does not prove that training has finished.
func TestConfirmationOfCompletion(t *testing.T) {
	node := podinfo.Member{ReplicatedJob: "node"}
	succeeded := podinfo.Job{Member: node, SuccessCriteriaMet: true, Succeeded: 2}
	initializer := podinfo.Job{Member: podinfo.Member{ReplicatedJob: datasetStep}, SuccessCriteriaMet: true, Succeeded: 1}

	for name, tc := range map[string]struct {
		cachedJob     podinfo.Job
		succeededPods int32
		active        sets.Set[string]
		want          bool
	}{
		"the caches show every success":        {cachedJob: succeeded, succeededPods: 2},
		"a pod that the Job counts is missing": {cachedJob: succeeded, succeededPods: 1, want: true},
		"a cached pod still runs":              {cachedJob: succeeded, succeededPods: 2, active: sets.New("node"), want: true},
		"the cached Job still runs":            {cachedJob: podinfo.Job{Member: node, Succeeded: 1}, succeededPods: 1, want: true},
		"only the initializer's Job is cached": {cachedJob: initializer, succeededPods: 1, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			o := &observation{job: builders.TrainJob("a"), children: podinfo.Children{Jobs: []*podinfo.Job{&tc.cachedJob}}}
			js := builders.JobSet(o.job,
				builders.Jobs(builders.SucceededStatus("node")), builders.MarkFinished(jobset.JobSetCompleted, "AllJobsCompleted", ""))
			js.Labels = map[string]string{trainer.LabelAttempt: "1"}
			pods := trainjob.PodSummary{Active: tc.active, Succeeded: map[string]int32{"node": tc.succeededPods}}

			got := needsConfirmation(o, &trainer.TrainJobStatus{State: trainer.TrainJobComplete}, jobstatus.Observed{JobSet: js, Pods: pods})
			ct.Expect(t, "needs confirmation", tc.want, got)
		})
	}
}

func TestSlowPodWatch(t *testing.T) {
	runWithFixture(t, "warns once, and completes when the watch catches up", func(t *testing.T, f *fixture) {
		f.setupTraining()
		js := f.jobSet()
		f.Set(builders.Job(js, "node", withSucceededPods(2), func(job *batchv1.Job) {
			job.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobSuccessCriteriaMet, Status: corev1.ConditionTrue}}
		}))
		f.editJobSet(builders.Jobs(builders.SucceededStatus("node")), builders.MarkFinished(jobset.JobSetCompleted, "AllJobsCompleted", ""))
		f.SetLive(builders.Pod(js, "p0", f.exited(0)))
		f.DeleteLive(builders.Pod(js, "p1"))

		// Unlike the fixture's syncs, this one leaves the caches behind.
		expectEventsAfter := func(d time.Duration, events ...string) {
			f.Step(d)
			if _, err := f.c.syncHandler(t.Context(), key); !errors.Is(err, controller.ErrStale) {
				f.Must(err)
			}
			f.ExpectEvents(events...)
			ct.Expect(t, "state", trainer.TrainJobRunning, f.job().Status.State)
		}
		expectEventsAfter(0)
		expectEventsAfter(podWatchTimeout)
		expectEventsAfter(time.Minute - time.Second)
		expectEventsAfter(time.Second, "Warning PodWatchDelayed")
		expectEventsAfter(time.Hour)

		f.Requests()
		f.SyncCaches()
		f.sync(confirmedWrite...)
		ct.Expect(t, "state", trainer.TrainJobComplete, f.job().Status.State)
	})
}
