package render

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func mustParseYAML[T any](t *testing.T, text string) T {
	t.Helper()
	var value T
	if err := yaml.UnmarshalStrict([]byte(text), &value); err != nil {
		t.Fatal(err)
	}
	return value
}

func withFramework(source trainer.MLPolicySource) func(*trainer.TrainingRuntimeSpec) {
	return func(spec *trainer.TrainingRuntimeSpec) { spec.MLPolicy.MLPolicySource = source }
}

// jobWithClaimTemplate returns a TrainJob that references the claim template "four" and records its
// GPU count in the status.
func jobWithClaimTemplate() *trainer.TrainJob {
	job := trainJob(withTrainer(trainer.Trainer{
		ResourceClaimsPerNode: []trainer.TrainerResourceClaim{{Name: "gpus", ResourceClaimTemplateName: "four"}},
	}))
	job.Status.Resources.ClaimTemplates = []trainer.ClaimTemplateStatus{{Name: "four", GPUs: 4}}
	return job
}

func TestClaimAndResourceMergeOrder(t *testing.T) {
	runtime := torchRuntime(withoutPolicy, func(spec *trainer.TrainingRuntimeSpec) {
		*getPodSpec(&spec.Template.Spec.ReplicatedJobs[0]) = mustParseYAML[corev1.PodSpec](t, `{schedulerName: runtime,
			resourceClaims: [{name: gpus, resourceClaimName: shared}, {name: nic, resourceClaimName: shared}],
			initContainers: [{name: check}],
			containers: [{name: node, resources: {limits: {cpu: 1, memory: 1Gi, ephemeral-storage: 1Gi}, `+
			`claims: [{name: gpus, request: a}]}}, {name: proxy}]}`)
	})
	job := jobWithClaimTemplate()
	job.Spec.Trainer.ResourcesPerNode = &corev1.ResourceRequirements{Limits: corev1.ResourceList{"cpu": resource.MustParse("3")}}
	withPodSpecPatch(mustParseYAML[trainer.PodSpecPatch](t, `{schedulerName: patched,
		resourceClaims: [{name: gpus, resourceClaimTemplateName: patched}, {name: nic, resourceClaimTemplateName: patched}],
		initContainers: [{name: check, resources: {claims: [{name: gpus}]}}],
		containers: [{name: node, resources: {limits: {cpu: 2, memory: 2Gi}, claims: [{name: nic, request: rdma}]}}]}`))(&job.Spec)

	objects := mustRender(t, job, runtime)
	want := mustParseYAML[corev1.PodSpec](t, `{schedulerName: patched,
		resourceClaims: [{name: gpus, resourceClaimTemplateName: four}, {name: nic, resourceClaimTemplateName: patched}],
		initContainers: [{name: check, resources: {claims: [{name: gpus}]}}],
		containers: [{name: node, resources: {limits: {cpu: 3, memory: 2Gi, ephemeral-storage: 1Gi},
			claims: [{name: gpus}, {name: nic, request: rdma}]}}, {name: proxy}]}`)
	if diff := cmp.Diff(&want, trainerPod(t, objects)); diff != "" {
		t.Errorf("unexpected pod spec (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]trainer.ClaimTemplateStatus{{Name: "patched", Request: "rdma"}}, objects.UnresolvedTemplates); diff != "" {
		t.Errorf("unexpected UnresolvedTemplates (-want +got):\n%s", diff)
	}
}

func TestFrameworksWithResourceClaims(t *testing.T) {
	xgboost := withFramework(trainer.MLPolicySource{XGBoost: &trainer.XGBoostMLPolicySource{}})
	torchtune := torchRuntime(func(spec *trainer.TrainingRuntimeSpec) {
		spec.MLPolicy.NumNodes, trainerContainer(spec).Command = nil, []string{"tune", "run"}
	})
	torchtune.Name = "torchtune-llama3.2-1b"
	for name, tc := range map[string]struct {
		runtime       Runtime
		claimed, gpus int32
		want          string
	}{
		"torch":     {torchRuntime(), 4, 4, `"PET_NPROC_PER_NODE","value":"auto"`},
		"torchtune": {torchtune, 1, 1, "full_finetune_single_device"},
		"MPI":       {mpiRuntime(), 4, 4, "bert-node-0-1.bert slots=4"},
		"XGBoost":   {torchRuntime(xgboost), 4, 4, `"DMLC_NUM_WORKER","value":"8"`},
		"Flux": {torchRuntime(withFramework(trainer.MLPolicySource{Flux: &trainer.FluxMLPolicySource{NumProcPerNode: new(int32(2))}})),
			4, 4, "flags='-N 2 -n 4 -g 2'"},
		"extended resources take precedence": {torchRuntime(xgboost, func(spec *trainer.TrainingRuntimeSpec) {
			trainerContainer(spec).Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("3")}
		}), 4, 3, `"DMLC_NUM_WORKER","value":"6"`},
	} {
		t.Run(name, func(t *testing.T) {
			job := jobWithClaimTemplate()
			job.Status.Resources.ClaimTemplates[0].GPUs = tc.claimed
			objects := mustRender(t, job, tc.runtime)
			if got := toJSON(t, objects); !strings.Contains(got, tc.want) {
				t.Errorf("expected the rendered objects to contain %s, got:\n%s", tc.want, got)
			}
			if objects.GPUsPerNode != tc.gpus || len(objects.ClaimTemplates) != 1 || len(objects.UnresolvedTemplates) != 0 {
				t.Errorf("got GPUsPerNode=%d, ClaimTemplates=%v, UnresolvedTemplates=%v, want %d GPUs and one entry in ClaimTemplates",
					objects.GPUsPerNode, objects.ClaimTemplates, objects.UnresolvedTemplates, tc.gpus)
			}
		})
	}
}

func TestTooManyClaims(t *testing.T) {
	runtime := torchRuntime(func(spec *trainer.TrainingRuntimeSpec) {
		for i := range maxNodeClaims {
			trainerContainer(spec).Resources.Claims = append(trainerContainer(spec).Resources.Claims, corev1.ResourceClaim{Name: fmt.Sprint("claim-", i)})
		}
	})
	mustRender(t, trainJob(), runtime)
	if _, err := Render(jobWithClaimTemplate(), runtime); err == nil || !strings.Contains(err.Error(), "at most 32 claims") {
		t.Errorf("got error %v, want a claim limit error", err)
	}
}

func TestClaimedGPUs(t *testing.T) {
	const two = `{name: a, exactly: {deviceClassName: gpu.nvidia.com, count: 2}}, {name: b, exactly: {deviceClassName: gpu.nvidia.com, count: 3}}`
	for name, tc := range map[string]struct {
		requests, request string
		want              int32
	}{
		"all requests":                  {requests: two, want: 5},
		"one request":                   {requests: two, request: "b", want: 3},
		"matches by name":               {requests: `{name: h100-gpu, exactly: {deviceClassName: large, count: 8}}`, want: 8},
		"default count":                 {requests: `{name: a, exactly: {deviceClassName: mig.nvidia.com}}`, want: 1},
		"non-GPU devices are ignored":   {requests: `{name: nic, exactly: {deviceClassName: rdma.example.com, count: 8}}`},
		"allocationMode All is ignored": {requests: `{name: gpu, exactly: {deviceClassName: a, allocationMode: All}}`},
		"adminAccess is ignored":        {requests: `{name: gpu, exactly: {deviceClassName: a, count: 2, adminAccess: true}}`},
		"firstAvailable is ignored":     {requests: `{name: gpu, firstAvailable: [{name: a, deviceClassName: a, count: 2}]}`},
		"count is capped":               {requests: two + `, {name: gpu, exactly: {deviceClassName: a, count: 9223372036854775807}}`, want: maxGPUsPerNode},
	} {
		t.Run(name, func(t *testing.T) {
			claim := mustParseYAML[resourcev1.ResourceClaimSpec](t, `devices: {requests: [`+tc.requests+`]}`)
			if got := ClaimedGPUs(&claim, tc.request); got != tc.want {
				t.Errorf("ClaimedGPUs() = %d, want %d", got, tc.want)
			}
		})
	}
}
