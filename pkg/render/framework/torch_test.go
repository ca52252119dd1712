package framework

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestTorchrunSettings(t *testing.T) {
	elastic := func(in *Input) {
		in.Namespace = "research"
		in.Policy.Torch.ElasticPolicy = &trainer.ElasticPolicy{MinNodes: 2, MaxNodes: 4}
	}
	grace := func(seconds int64) func(*Input) {
		return func(in *Input) {
			in.TrainerJob.Template.Spec.Template.Spec.TerminationGracePeriodSeconds = new(seconds)
		}
	}
	env := func(name, value string) func(*Input) {
		return func(in *Input) { in.Node.Env = []corev1.EnvVar{{Name: name, Value: value}} }
	}
	const endpoint, store, timeout = "PET_RDZV_ENDPOINT", "TORCH_DISABLE_SHARE_RDZV_TCP_STORE", "TORCH_ELASTIC_SHUTDOWN_TIMEOUT"
	cases := map[string]struct {
		in   Input
		name string
		want string // Empty if the environment variable must not be injected.
	}{
		"elastic endpoint is fully qualified": {
			in: newInput(elastic), name: endpoint, want: "bert-node-0-0.bert.research.svc.cluster.local:29500",
		},
		"custom cluster domain": {
			in:   newInput(elastic, env("KUBERNETES_CLUSTER_DOMAIN", "k8s.example")),
			name: endpoint, want: "bert-node-0-0.bert.research.svc.k8s.example:29500",
		},
		"elastic training disables the shared TCP store":  {in: newInput(elastic), name: store, want: "1"},
		"non-elastic training keeps the shared TCP store": {in: newInput(), name: store},
		"long grace period sets the shutdown timeout":     {in: newInput(grace(120)), name: timeout, want: "120"},
		"short grace period does not set the timeout":     {in: newInput(grace(30)), name: timeout},
		"explicit shutdown timeout is kept":               {in: newInput(grace(120), env(timeout, "60")), name: timeout},
		"elastic workers also get the shutdown timeout":   {in: newInput(elastic, grace(120)), name: timeout, want: "120"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			out, errs := Build(tc.in)
			if len(errs) > 0 {
				t.Fatal(errs)
			}
			var got string
			injected := out.Containers[0].Env
			if i := slices.IndexFunc(injected, func(env corev1.EnvVar) bool { return env.Name == tc.name }); i >= 0 {
				got = injected[i].Value
			}
			if got != tc.want {
				t.Errorf("%s = %q, want %q", tc.name, got, tc.want)
			}
		})
	}
}
