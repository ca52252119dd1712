package podinfo

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
)

func TestSummarizeCounts(t *testing.T) {
	job := builders.TrainJob("a")
	js := builders.JobSet(job)
	children := Children{Pods: []*Pod{
		FromPod(builders.Pod(js, "ready")),
		FromPod(builders.Pod(js, "pending", builders.Phase(corev1.PodPending))),
		FromPod(builders.Pod(js, "succeeded", builders.Phase(corev1.PodSucceeded))),
		FromPod(builders.Pod(js, "terminating", builders.MarkTerminating(builders.Epoch))),
		{Member: Member{ReplicatedJob: "other attempt", Attempt: 2}, Ready: true},
		{Member: Member{ReplicatedJob: "terminated"}, Terminated: true},
	}}
	want := trainjob.PodSummary{
		Ready:     map[string]int32{"node": 1},
		Succeeded: map[string]int32{"node": 1},
		Active:    sets.New("node", "other attempt"),
	}
	want.Start = builders.Epoch
	got, _ := Summarize(job, js, children, builders.Epoch)
	expectEqual(t, "summary", want, got)

	want.Ready, want.Succeeded, want.Start = map[string]int32{}, map[string]int32{}, time.Time{}
	got, _ = Summarize(job, nil, children, builders.Epoch)
	expectEqual(t, "summary without a JobSet", want, got)
}

func TestCountPodsOfOtherOwners(t *testing.T) {
	js := builders.JobSet(builders.TrainJob("a"))
	ownedBy := func(uid types.UID, pod *corev1.Pod) *Pod {
		info := FromPod(pod)
		info.JobUID = uid
		return info
	}
	// The Job was created through an API server whose clock is ahead.
	job := builders.Job(js, "node", func(job *batchv1.Job) { job.CreationTimestamp = metav1.NewTime(builders.Time(60)) })
	children := Children{
		Jobs: []*Job{FromJob(job)},
		Pods: []*Pod{
			ownedBy("previous", builders.Pod(js, "old and ready")),
			ownedBy("previous", builders.Pod(js, "old and succeeded", builders.Phase(corev1.PodSucceeded))),
			ownedBy("", builders.Pod(js, "copy")),
			FromPod(builders.Pod(js, "new")),
		},
	}

	got := CountPods(js, children, builders.Time(60))
	expectEqual(t, "ready pods", 1, got.Ready["node"])
	expectEqual(t, "succeeded pods", 0, got.Succeeded["node"])
}
