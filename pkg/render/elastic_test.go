package render

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
)

func TestElasticSuccessPolicy(t *testing.T) {
	indexes := func(list string) *batchv1.SuccessPolicy {
		return &batchv1.SuccessPolicy{Rules: []batchv1.SuccessPolicyRule{{SucceededIndexes: new(list)}}}
	}
	cases := map[string]struct {
		runtime        string
		template, want *batchv1.SuccessPolicy
	}{
		"elastic Job succeeds with index 0":    {runtime: "torch-elastic", want: indexes("0")},
		"runtime success policy is kept":       {runtime: "torch-elastic", template: indexes("0-1"), want: indexes("0-1")},
		"fixed-size Job has no success policy": {runtime: "torch-distributed"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			job := trainJob()
			runtime := loadRuntime(t, job, tc.runtime)
			runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.SuccessPolicy = tc.template
			got := mustRender(t, job, runtime).JobSet.Spec.ReplicatedJobs[0].Template.Spec.SuccessPolicy
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("unexpected successPolicy (-want +got):\n%s", diff)
			}
		})
	}
}
