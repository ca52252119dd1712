package podinfo

import (
	"math"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestIndex(t *testing.T) {
	for name, tc := range map[string]struct {
		rjob, first, replica, perReplica, index, volume string
		want                                            int32
	}{
		"one replica":                    {rjob: "node", replica: "0", index: "2", want: 2},
		"several replicas":               {rjob: "node", replica: "2", perReplica: "4", index: "1", want: 9},
		"trainer job with a custom name": {rjob: "slice", first: "0", index: "1", want: 1},
		"MPI worker":                     {rjob: "node", first: "1", replica: "1", perReplica: "2", index: "1", volume: "mpi-ssh-auth", want: 4},
		"MPI worker without the first index annotation": {rjob: "node", index: "1", volume: "mpi-ssh-auth", want: -1},
		"not a training pod":                            {rjob: "dataset-initializer", replica: "2", index: "1", want: -1},
		"no completion index":                           {rjob: "node", replica: "2", perReplica: "4", want: -1},
		"invalid values":                                {rjob: "node", first: "x", replica: "x", perReplica: "-4", index: "1", want: 1},
		"overflow":                                      {rjob: "node", replica: "2147483647", perReplica: "2147483647", index: "1", want: math.MaxInt32},
	} {
		t.Run(name, func(t *testing.T) {
			values := map[string]string{
				jobset.ReplicatedJobNameKey:          tc.rjob,
				jobset.JobIndexKey:                   tc.replica,
				trainer.AnnotationFirstIndex:         tc.first,
				trainer.AnnotationNodesPerReplica:    tc.perReplica,
				batchv1.JobCompletionIndexAnnotation: tc.index,
			}
			// The history server stores the annotations as labels.
			for _, metadata := range []metav1.ObjectMeta{
				{Labels: map[string]string{jobset.ReplicatedJobNameKey: tc.rjob}, Annotations: values},
				{Labels: values},
			} {
				pod := &corev1.Pod{ObjectMeta: metadata, Spec: corev1.PodSpec{Volumes: []corev1.Volume{{Name: tc.volume}}}}
				if got := Index(pod); got != tc.want {
					t.Errorf("Index(%v) = %d, want %d", metadata, got, tc.want)
				}
			}
		})
	}
}
