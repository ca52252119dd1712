package validation

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/util/builders"
)

func TestConceal(t *testing.T) {
	const private = "private"
	addPrivateParts := func(spec *trainer.TrainingRuntimeSpec) {
		pod := getPodSpec(spec, "node")
		pod.Containers[0].Image = private
		pod.Containers = append(pod.Containers, corev1.Container{Name: private, Image: private}, corev1.Container{Name: "sidecar", Image: private})
		pod.Volumes = append(pod.Volumes, corev1.Volume{Name: private})
		spec.Template.Spec.ReplicatedJobs = append(spec.Template.Spec.ReplicatedJobs, builders.ReplicatedJob(private, "", private))
	}
	renameTrainer := func(spec *trainer.TrainingRuntimeSpec) { getReplicatedJob(spec, "node").Name = private + "-trainer" }
	useTorchtune := func(spec *trainer.TrainingRuntimeSpec) {
		getPodSpec(spec, "node").Containers[0].Command = []string{"tune", "run", "--rdzv_endpoint=localhost", private}
	}
	deprecated := torch(addPrivateParts)
	deprecated.Metadata.Labels = map[string]string{trainer.LabelSupport: trainer.SupportDeprecated}
	const reservedEnv = `spec: {trainer: {env: [{name: PET_NNODES, value: "1"}]}}`

	cases := map[string]struct {
		runtime *runtimesnapshot.Runtime
		job     *trainer.TrainJob
		want    string
	}{
		"reserved environment variable": {job: makeTrainJob(reservedEnv), want: "spec.trainer.env[0].name: Forbidden: PET_NNODES is reserved"},
		"reserved environment variable next to a valid patch": {
			job:  makeTrainJob(reservedEnv, podPatchYAML("node", `{containers: [{name: sidecar}]}`)),
			want: "PET_NNODES is reserved",
		},
		"reserved environment variable in a trainer job with another name": {
			runtime: torch(addPrivateParts, renameTrainer), job: makeTrainJob(reservedEnv), want: "PET_NNODES is reserved",
		},
		"unknown replicated job": {job: makeTrainJob(podPatchYAML("typo", `{}`)), want: `replicatedJobs[0].name: Not found: "typo"`},
		"unknown container": {
			job:  makeTrainJob(podPatchYAML("node", `{containers: [{name: typo}]}`)),
			want: `containers[0].name: Not found: "typo"`,
		},
		"unknown volume": {
			job:  makeTrainJob(podPatchYAML("node", `{containers: [{name: node, volumeMounts: [{name: typo, mountPath: /a}]}]}`)),
			want: `Not found: "typo"`,
		},
		"missing initializer": {
			job:  makeTrainJob(`spec: {initializer: {dataset: {storageUri: "hf://a/b"}}}`),
			want: "the runtime has no replicatedJob with the label",
		},
		"request above the limit": {
			job:  makeTrainJob(`spec: {trainer: {resourcesPerNode: {requests: {cpu: 2}, limits: {cpu: 1}}}}`),
			want: "must be less than or equal to the limit of 1",
		},
		"long name": {job: makeTrainJob(`metadata: {name: ` + strings.Repeat("a", 60) + `}`), want: "shorten the name of the TrainJob"},
		"long name for a trainer job with another name": {
			runtime: torch(renameTrainer), job: makeTrainJob(`metadata: {name: ` + strings.Repeat("a", 60) + `}`), want: "metadata.name: Invalid value",
		},
		"torchtune endpoint": {
			runtime: torch(useTorchtune), job: makeTrainJob(`spec: {trainer: {numNodes: 2}}`), want: detailsHint,
		},
		"deprecated runtime": {runtime: deprecated, job: makeTrainJob(), want: "is deprecated"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			if tc.runtime == nil {
				tc.runtime = torch(addPrivateParts)
			}
			review := ValidateCreate(tc.job, tc.runtime)
			concealed := review.Conceal(ValidateCreate(tc.job, Outline(tc.runtime, tc.job)))
			got := fmt.Sprint(concealed.Errors, concealed.Warnings)
			if !strings.Contains(got, tc.want) || strings.Contains(got, private) {
				t.Errorf("got %s, want it to contain %q but not %q; the full review is %v", got, tc.want, private, review)
			}
			if (len(concealed.Errors) == 0) != (len(review.Errors) == 0) {
				t.Errorf("got errors %v, want the same decision as %v", concealed.Errors, review.Errors)
			}
		})
	}
}
