package inspect

import corev1 "k8s.io/api/core/v1"

// AllPods are the pods in short, in the order of ByRank: those too that were followed by
// another at their rank, with how they ended.
func AllPods(pods []corev1.Pod) []Pod {
	all := make([]Pod, 0, len(pods))
	for _, pod := range ByRank(pods) {
		all = append(all, podOf(pod))
	}
	return all
}
