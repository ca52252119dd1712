package jobstatus

import (
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/recovery"
	"github.com/trainjob/controller/test/util/builders"
)

func withoutStatus(js *jobset.JobSet) { js.Status = jobset.JobSetStatus{} }

func TestJobsStatusFollowsTrainingPods(t *testing.T) {
	var (
		stale    = makeJobSet(builders.EmptyStatus("train"))
		wasReady = makeJobSet(builders.ReadyStatus("train"))
		elastic  = &trainer.ElasticStatus{MinNodes: 2, MaxNodes: 4}
		resumed  = func(js *jobset.JobSet) {
			builders.JobSetSuspended(true)(js)
			js.Spec.Suspend = new(false)
		}
		threeReplicas = func(js *jobset.JobSet) { js.Spec.ReplicatedJobs[0].Replicas = 3 }

		empty  = []trainer.JobStatus{{Name: "train"}}
		active = []trainer.JobStatus{{Name: "train", Active: 1}}
		ready  = []trainer.JobStatus{{Name: "train", Ready: 1, Active: 1}}
	)
	pods := func(ready, succeeded int32) trainjob.PodSummary {
		return trainjob.PodSummary{
			Ready:        map[string]int32{"train": ready},
			PodZeroReady: ready > 0,
			Succeeded:    map[string]int32{"train": succeeded},
		}
	}

	for name, tc := range map[string]struct {
		observed Observed
		running  bool
		want     []trainer.JobStatus
	}{
		"some pods are ready":     {observed: Observed{JobSet: stale, Pods: pods(3, 0)}, want: empty},
		"all pods are ready":      {observed: Observed{JobSet: stale, Pods: pods(4, 0)}, running: true, want: ready},
		"a pod has succeeded":     {observed: Observed{JobSet: stale, Pods: pods(3, 1)}, running: true, want: ready},
		"all pods have succeeded": {observed: Observed{JobSet: stale, Pods: pods(0, 4)}, running: true, want: ready},
		"the Job is about to complete": {
			observed: Observed{JobSet: makeJobSet(jobset.ReplicatedJobStatus{Name: "train", Ready: 1}), Pods: pods(0, 4)},
			running:  true,
			want:     ready,
		},
		"one of three Jobs has succeeded": {
			observed: Observed{JobSet: copyJobSet(makeJobSet(builders.SucceededStatus("train")), threeReplicas), Pods: pods(4, 8)},
			running:  true,
			want:     []trainer.JobStatus{{Name: "train", Ready: 2, Active: 2, Succeeded: 1}},
		},
		"the JobSet has no status": {observed: Observed{JobSet: copyJobSet(stale, withoutStatus), Pods: pods(4, 0)}, want: empty},
		"the JobSet is suspended":  {observed: Observed{JobSet: copyJobSet(stale, builders.RequestSuspend()), Pods: pods(4, 0)}, want: empty},

		"an elastic TrainJob is below its size": {observed: Observed{JobSet: stale, Elastic: elastic, Pods: pods(3, 0)}, want: empty},
		"an elastic TrainJob has all pods":      {observed: Observed{JobSet: stale, Elastic: elastic, Pods: pods(4, 0)}, running: true, want: ready},

		"JobSet counts the pods from before a resume": {observed: Observed{JobSet: copyJobSet(wasReady, resumed)}, want: active},
		"the pods are ready after a resume": {
			observed: Observed{JobSet: copyJobSet(makeJobSet(jobset.ReplicatedJobStatus{Name: "train", Suspended: 1}), resumed), Pods: pods(4, 0)},
			running:  true,
			want:     ready,
		},
		"JobSet counts the pods from before a restart": {
			observed: Observed{JobSet: copyJobSet(
				makeJobSet(builders.ReadyStatus("train"), jobset.ReplicatedJobStatus{Name: "server", Failed: 1}), withRestarts(1),
			)},
			want: []trainer.JobStatus{{Name: "train", Active: 1}, {Name: "server", Failed: 1}},
		},

		"only the MPI workers are ready": {
			observed: Observed{
				JobSet: makeJobSet(builders.EmptyStatus("node"), builders.EmptyStatus("launcher")),
				Pods:   trainjob.PodSummary{Ready: map[string]int32{"node": 4}},
			},
			want: []trainer.JobStatus{{Name: "node", Ready: 1, Active: 1}, {Name: "launcher"}},
		},
		"a sidecar keeps the pods of an initializer running": {
			observed: Observed{
				JobSet: makeJobSet(builders.ActiveStatus("init"), builders.EmptyStatus("train")),
				Pods:   trainjob.PodSummary{Succeeded: map[string]int32{"init": 4}},
			},
			want: []trainer.JobStatus{{Name: "init", Active: 1}, {Name: "train"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			next := Next(newJob(), tc.observed, builders.Epoch)
			expectEqual(t, "running", tc.running, next.State == trainer.TrainJobRunning)
			expectEqual(t, "jobsStatus", tc.want, next.JobsStatus)
		})
	}
}

func TestStatusIgnoresJobSetWithoutNews(t *testing.T) {
	job := newJob()
	js := makeJobSet(builders.EmptyStatus("init"), builders.EmptyStatus("train"))
	job.Status = *Next(job, Observed{JobSet: copyJobSet(js, withoutStatus)}, builders.Epoch)
	expectEqual(t, "status after JobSet's first one", &job.Status, Next(job, Observed{JobSet: js}, builders.Time(1)))

	// Kueue must keep the quota, although JobSet has never counted these pods.
	deleted := Observed{Pods: trainjob.PodSummary{Active: sets.New("init")}}
	expectEqual(t, "jobsStatus after the JobSet is deleted",
		[]trainer.JobStatus{{Name: "init", Active: 1}, {Name: "train"}}, Next(job, deleted, builders.Time(1)).JobsStatus)
	deleted.JobSet = copyJobSet(js, withoutStatus, func(js *jobset.JobSet) { js.CreationTimestamp = *timeAt(1) })
	expectEqual(t, "jobsStatus until the next JobSet has a status",
		[]trainer.JobStatus{{Name: "init", Active: 1}, {Name: "train"}}, Next(job, deleted, builders.Time(1)).JobsStatus)

	completed := Observed{
		JobSet:   js,
		Pods:     trainjob.PodSummary{Succeeded: map[string]int32{"train": 4}},
		Decision: recovery.Decision{Action: recovery.ActionComplete, Reason: trainjob.ReasonAllJobsCompleted},
	}
	job.Status = *Next(job, completed, builders.Time(2))
	expectEqual(t, "status until JobSet completes too", &job.Status, Next(job, completed, builders.Time(3)))
}

func TestIncompleteJobOfFinishedTrainJobIsInactive(t *testing.T) {
	job := newJob()
	observed := Observed{
		JobSet:   makeJobSet(jobset.ReplicatedJobStatus{Name: "train", Ready: 1}),
		Pods:     trainjob.PodSummary{Succeeded: map[string]int32{"train": 4}},
		Decision: recovery.Decision{Action: recovery.ActionComplete, Reason: trainjob.ReasonAllJobsCompleted},
	}
	job.Status = *Next(job, observed, builders.Epoch)

	expectEqual(t, "jobsStatus", []trainer.JobStatus{{Name: "train", Ready: 1}}, jobsStatus(job, observed))
}
