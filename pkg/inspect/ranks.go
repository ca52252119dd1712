package inspect

import (
	"cmp"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render/framework"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// Ranks computes the ranks of a TrainJob's pods. See podinfo.Rank.
type Ranks struct {
	// firstRanks maps each replicated job to its lowest rank. It is set only for MPI pods created by Kubeflow Trainer.
	firstRanks map[string]int32
}

// GetRanks returns the Ranks for a TrainJob's pods.
func GetRanks(o *Objects) Ranks {
	annotated := func(pod corev1.Pod) bool { return pod.Annotations[trainer.AnnotationFirstRank] != "" }
	if o.Runtime == nil || framework.Name(o.Runtime.Spec.MLPolicy) != "mpi" || slices.ContainsFunc(o.Pods, annotated) {
		return Ranks{}
	}
	return Ranks{firstRanks: framework.FirstRanks(o.Runtime.Spec.MLPolicy, framework.MPILauncher)}
}

// Get returns the rank of a pod and reports whether the pod has a rank.
func (r Ranks) Get(pod *corev1.Pod) (int, bool) {
	rank := podinfo.Rank(pod)
	if r.firstRanks != nil {
		rank = podinfo.RankWithDefaults(pod, r.firstRanks)
	}
	return int(rank), rank >= 0
}

// Label returns a short name for a pod, such as "rank 3". If the pod has no rank, Label returns the replicated job name if
// it is the first pod of that replicated job, and the pod name otherwise.
func (r Ranks) Label(pod *corev1.Pod) string {
	if rank, ok := r.Get(pod); ok {
		return "rank " + strconv.Itoa(rank)
	}
	if replica, index := podinfo.Position(pod); replica == 0 && index == 0 {
		return cmp.Or(replicatedJobName(pod), pod.Name)
	}
	return pod.Name
}

func replicatedJobName(object metav1.Object) string {
	return object.GetLabels()[jobset.ReplicatedJobNameKey]
}

// comparePodIndexes orders pods by replicated job, Job and completion index.
func comparePodIndexes(a, b *corev1.Pod) int {
	replicaA, indexA := podinfo.Position(a)
	replicaB, indexB := podinfo.Position(b)
	return cmp.Or(cmp.Compare(replicatedJobName(a), replicatedJobName(b)), cmp.Compare(replicaA, replicaB), cmp.Compare(indexA, indexB))
}

// SortPodsByRank returns the pods sorted by replicated job, rank and creation time.
func SortPodsByRank(pods []corev1.Pod) []*corev1.Pod {
	sorted := make([]*corev1.Pod, len(pods))
	for i := range pods {
		sorted[i] = &pods[i]
	}
	slices.SortFunc(sorted, func(a, b *corev1.Pod) int {
		return cmp.Or(comparePodIndexes(a, b), a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
	return sorted
}

// LatestPods returns the pods that have not been replaced by a newer pod, in the same order as SortPodsByRank.
func LatestPods(pods []corev1.Pod) []*corev1.Pod {
	sorted := SortPodsByRank(pods)
	var latest []*corev1.Pod
	for i, pod := range sorted {
		if _, index := podinfo.Position(pod); i+1 == len(sorted) || index < 0 || comparePodIndexes(pod, sorted[i+1]) != 0 {
			latest = append(latest, pod)
		}
	}
	return latest
}

// AllPods returns a summary of each pod in the same order as SortPodsByRank, including pods that were replaced.
func AllPods(o *Objects) []Pod {
	all, ranks := make([]Pod, 0, len(o.Pods)), GetRanks(o)
	for _, pod := range SortPodsByRank(o.Pods) {
		all = append(all, summarizePod(pod, ranks))
	}
	return all
}
