package framework

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func jaxInput(change ...func(*Input)) Input {
	policy := &trainer.MLPolicy{MLPolicySource: trainer.MLPolicySource{JAX: &trainer.JAXMLPolicySource{}}}
	return newInput(append([]func(*Input){withPolicy(policy)}, change...)...)
}

func xgboostInput(change ...func(*Input)) Input {
	policy := &trainer.MLPolicy{MLPolicySource: trainer.MLPolicySource{XGBoost: &trainer.XGBoostMLPolicySource{}}}
	return newInput(append([]func(*Input){withPolicy(policy)}, change...)...)
}

// rendezvousOutput returns an Output that only adds environment variables and the rendezvous port.
func rendezvousOutput(env ...corev1.EnvVar) Output {
	return Output{DNSHostnames: true, Containers: []ContainerMutation{{
		ReplicatedJob: "node", Container: "node", Env: env,
		Ports: []corev1.ContainerPort{{ContainerPort: 29500, Protocol: corev1.ProtocolTCP}},
	}}}
}

func indexEnv(name string) corev1.EnvVar {
	return corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{
		FieldPath: "metadata.annotations['batch.kubernetes.io/job-completion-index']"}}}
}

func withNodes(n int32) func(*Input) { return func(in *Input) { in.Nodes = n } }

func withGPUs(n string) func(*Input) {
	return func(in *Input) {
		in.Node.Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": resource.MustParse(n)}
	}
}

func withTrainer(given trainer.Trainer) func(*Input) {
	return func(in *Input) { in.Trainer = &given }
}

func withSubdomain(in *Input) { in.Spec.Network = &jobset.Network{Subdomain: "net"} }

func TestBuildJAX(t *testing.T) {
	env := func(processes, address string) []corev1.EnvVar {
		return []corev1.EnvVar{
			{Name: "JAX_NUM_PROCESSES", Value: processes}, indexEnv("JAX_PROCESS_ID"), {Name: "JAX_COORDINATOR_ADDRESS", Value: address},
		}
	}
	cases := map[string]struct {
		in   Input
		want []corev1.EnvVar
	}{
		"defaults":                             {jaxInput(), env("2", "bert-node-0-0.bert:29500")},
		"custom subdomain":                     {jaxInput(withSubdomain), env("2", "bert-node-0-0.net:29500")},
		"zero nodes":                           {jaxInput(withNodes(0)), env("0", "bert-node-0-0.bert:29500")},
		"GPUs do not change the process count": {jaxInput(withNodes(5000), withGPUs("8")), env("5000", "bert-node-0-0.bert:29500")},
		"numProcPerNode is ignored": {
			jaxInput(withTrainer(trainer.Trainer{NumProcPerNode: new(int32(4))})), env("2", "bert-node-0-0.bert:29500"),
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			got, errs := Build(tc.in)
			if diff := cmp.Diff(rendezvousOutput(tc.want...), got); diff != "" || len(errs) > 0 {
				t.Errorf("unexpected output (errors: %v) (-want +got):\n%s", errs, diff)
			}
		})
	}
}

func TestBuildXGBoost(t *testing.T) {
	env := func(workers, address string) []corev1.EnvVar {
		return []corev1.EnvVar{
			{Name: "DMLC_TRACKER_URI", Value: address}, {Name: "DMLC_TRACKER_PORT", Value: "29500"},
			indexEnv("DMLC_TASK_ID"), {Name: "DMLC_NUM_WORKER", Value: workers},
		}
	}
	shares := func(in *Input) { in.Node.Resources.Limits["nvidia.com/gpumem"] = resource.MustParse("8192") }
	cases := map[string]struct {
		in   Input
		want []corev1.EnvVar
	}{
		"one worker per node without GPUs":     {xgboostInput(), env("2", "bert-node-0-0.bert")},
		"one worker per GPU":                   {xgboostInput(withGPUs("4")), env("8", "bert-node-0-0.bert")},
		"fractional GPU resources are ignored": {xgboostInput(withGPUs("1"), shares), env("2", "bert-node-0-0.bert")},
		"custom subdomain":                     {xgboostInput(withSubdomain), env("2", "bert-node-0-0.net")},
		"zero nodes":                           {xgboostInput(withNodes(0), withGPUs("4")), env("0", "bert-node-0-0.bert")},
		"worker count exceeds int32":           {xgboostInput(withNodes(2147483647), withGPUs("8")), env("17179869176", "bert-node-0-0.bert")},
		"numProcPerNode is ignored": {
			xgboostInput(withTrainer(trainer.Trainer{NumProcPerNode: new(int32(4))})), env("2", "bert-node-0-0.bert"),
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			got, errs := Build(tc.in)
			if diff := cmp.Diff(rendezvousOutput(tc.want...), got); diff != "" || len(errs) > 0 {
				t.Errorf("unexpected output (errors: %v) (-want +got):\n%s", errs, diff)
			}
		})
	}
}

func TestFrameworkHostNameRequirement(t *testing.T) {
	policies := map[string]func(...func(*Input)) Input{"torch": newInput, "jax": jaxInput, "xgboost": xgboostInput}
	cases := map[string]struct {
		change func(*Input)
		want   string
	}{
		"with DNS hostnames disabled": {func(in *Input) { in.Spec.Network = &jobset.Network{EnableDNSHostnames: new(false)} },
			"spec.template.spec.network.enableDNSHostnames"},
	}
	for policy, makeInput := range policies {
		for name, tc := range cases {
			t.Run(policy+" "+name, func(t *testing.T) {
				out, errs := Build(makeInput(tc.change))
				if diff := cmp.Diff(Output{}, out); diff != "" {
					t.Errorf("unexpected output (-want +got):\n%s", diff)
				}
				if len(errs) != 1 || errs[0].Field != tc.want {
					t.Errorf("got errors %v, want one for %s", errs, tc.want)
				}
			})
		}
	}
}
