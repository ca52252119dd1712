package jobset

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestClaimOfEarlierMultiKueueCopy(t *testing.T) {
	asCopy := func(job *trainer.TrainJob) {
		job.Labels = map[string]string{trainer.LabelMultiKueueOrigin: "multikueue", "kueue.x-k8s.io/prebuilt-workload-name": "same"}
	}

	for workload, want := range map[string]string{"same": "Pending/WaitingForPods", "other": "Pending/VolumeClaimConflict"} {
		runWithFixture(t, workload+" Workload", func(t *testing.T, f *fixture) {
			f.Set(applyOptions(newClaim(), func(claim *corev1.PersistentVolumeClaim) {
				claim.Annotations = map[string]string{trainer.AnnotationMultiKueueWorkload: workload}
			}))
			spec := claimSpec(jobset.RetentionPolicyDelete)
			spec.Template.Spec.VolumeClaimPolicies[0].RetentionPolicy = nil

			f.createTrainJob(spec, asCopy)
			f.settle(func() {})
			f.expectState(want)
		})
	}
}
