package inspect

import (
	"cmp"
	"slices"
	"strconv"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
)

// Objects are a TrainJob and what was found of the things that belong to it.
type Objects struct {
	Job *trainer.TrainJob
	// Snapshot of the runtime, nil if there is none or it could not be read.
	Snapshot *corev1.ConfigMap
	// Runtime as it is today, nil if it is gone, opaque, or could not be read.
	Runtime *runtimesnapshot.Runtime
	// RuntimeGone says that there is no such runtime any more.
	RuntimeGone bool
	JobSet      *jobset.JobSet
	Jobs        []batchv1.Job
	Pods        []corev1.Pod
	// Events about the job and everything above, in any order.
	Events []corev1.Event
	// Queue is what the queueing system says of the job, nil if no such thing was found.
	Queue *Queue
	// Unread says of what could not be read why: a right that is missing, mostly.
	Unread []string
}

// Queue is what Kueue's Workload of a job says.
type Queue struct {
	Name     string `json:"name"`
	Workload string `json:"workload,omitempty"`
	Admitted bool   `json:"admitted"`
	Message  string `json:"message,omitempty"`
}

// rank of a pod within its replicatedJob, -1 if it has none.
func rank(pod *corev1.Pod) int {
	for _, values := range []map[string]string{pod.Annotations, pod.Labels} {
		if n, err := strconv.Atoi(values[batchv1.JobCompletionIndexAnnotation]); err == nil {
			return n
		}
	}
	return -1
}

func replicatedJob(object metav1.Object) string {
	return object.GetLabels()[jobset.ReplicatedJobNameKey]
}

// ByRank are the pods ordered by replicatedJob, rank and age; of the pods that followed one
// another at one rank, the last comes last.
func ByRank(pods []corev1.Pod) []*corev1.Pod {
	sorted := make([]*corev1.Pod, len(pods))
	for i := range pods {
		sorted[i] = &pods[i]
	}
	slices.SortStableFunc(sorted, func(a, b *corev1.Pod) int {
		return cmp.Or(cmp.Compare(replicatedJob(a), replicatedJob(b)), cmp.Compare(rank(a), rank(b)),
			a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
	return sorted
}

// Latest are the pods of ByRank without those that were followed by another at their rank.
func Latest(pods []corev1.Pod) []*corev1.Pod {
	sorted := ByRank(pods)
	var latest []*corev1.Pod
	for i, pod := range sorted {
		if i+1 < len(sorted) && rank(pod) >= 0 && rank(sorted[i+1]) == rank(pod) && replicatedJob(sorted[i+1]) == replicatedJob(pod) {
			continue
		}
		latest = append(latest, pod)
	}
	return latest
}

// Rank is the rank of a pod as text, "-" if it has none.
func Rank(pod *corev1.Pod) string {
	if n := rank(pod); n >= 0 {
		return strconv.Itoa(n)
	}
	return "-"
}
