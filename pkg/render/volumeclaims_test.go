package render

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
)

const torchtuneRuntime = "torchtune-llama3.2-1b"

func TestVolumeClaims(t *testing.T) {
	job := trainJob()

	t.Run("the TrainJob owns a claim unless it is retained", func(t *testing.T) {
		for retention, wantOwners := range map[jobset.RetentionPolicyType]int{jobset.RetentionPolicyDelete: 1, jobset.RetentionPolicyRetain: 0} {
			runtime := loadRuntime(t, job, torchtuneRuntime)
			runtime.Spec.Template.Spec.VolumeClaimPolicies[0].RetentionPolicy = &jobset.VolumeRetentionPolicy{WhenDeleted: &retention}

			claim := mustRender(t, job, runtime).VolumeClaims[0]
			if claim.Name != "initializer-"+job.Name || len(claim.OwnerReferences) != wantOwners {
				t.Errorf("%s: got claim %s with owners %v, want JobSet's name and %d owners", retention, claim.Name, claim.OwnerReferences, wantOwners)
			}
		}
	})
	t.Run("a claim outlives MultiKueue's copy unless the runtime specifies otherwise", func(t *testing.T) {
		const origin, workload = "kueue.x-k8s.io/multikueue-origin", "kueue.x-k8s.io/prebuilt-workload-name"
		for name, tc := range map[string]struct {
			labels      map[string]string
			annotations map[string]string
			policy      *jobset.VolumeRetentionPolicy
			retained    bool
		}{
			"label":      {labels: map[string]string{origin: "m", workload: "w"}, retained: true},
			"annotation": {labels: map[string]string{origin: "m"}, annotations: map[string]string{workload: "w"}, retained: true},
			"no copy":    {labels: map[string]string{workload: "w"}},
			"Delete": {
				labels: map[string]string{origin: "m", workload: "w"},
				policy: &jobset.VolumeRetentionPolicy{WhenDeleted: new(jobset.RetentionPolicyDelete)},
			},
		} {
			job := job.DeepCopy()
			job.Labels = tc.labels
			job.Annotations = tc.annotations
			runtime := loadRuntime(t, job, torchtuneRuntime)
			runtime.Spec.Template.Spec.VolumeClaimPolicies[0].RetentionPolicy = tc.policy

			if owners := mustRender(t, job, runtime).VolumeClaims[0].OwnerReferences; (len(owners) == 0) != tc.retained {
				t.Errorf("%s: got owners %v, want retained: %t", name, owners, tc.retained)
			}

			runtime.Spec.RunPolicy = nil
			claims := mustRender(t, job, runtime).VolumeClaims
			if retained := len(claims) == 1 && len(claims[0].OwnerReferences) == 0; retained != tc.retained {
				t.Errorf("%s: got the claims %v without a backoffLimit, want retained: %t", name, claims, tc.retained)
			}
		}
	})
	t.Run("JobSet creates the claims without a backoffLimit", func(t *testing.T) {
		runtime := loadRuntime(t, job, torchtuneRuntime)
		runtime.Spec.RunPolicy = nil

		objects := mustRender(t, job, runtime)
		if policies := objects.JobSet.Spec.VolumeClaimPolicies; len(objects.VolumeClaims) != 0 || len(policies) != 1 {
			t.Errorf("got claims %v and policies %v, want only the policy", objects.VolumeClaims, policies)
		}
	})
	t.Run("the number of claims is limited", func(t *testing.T) {
		runtime := loadRuntime(t, job, torchtuneRuntime)
		spec := &runtime.Spec.Template.Spec
		container := &spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0]
		var policy jobset.VolumeClaimPolicy
		for i := range maxVolumeClaims {
			name := fmt.Sprint("v", i)
			policy.Templates = append(policy.Templates, corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: name}})
			container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: "/" + name})
		}
		spec.VolumeClaimPolicies = append(spec.VolumeClaimPolicies, policy)

		if _, err := Render(job, runtime); err == nil || !strings.Contains(err.Error(), "volumeClaimPolicies: Too many: 51") {
			t.Errorf("got error %v, want too many claims", err)
		}
	})
}
