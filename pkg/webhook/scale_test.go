package webhook

import (
	"testing"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

func TestDefaultNumNodes(t *testing.T) {
	elastic := func(numNodes int32) []runtime.Object {
		spec := builders.TorchSpec()
		spec.MLPolicy.NumNodes = &numNodes
		spec.MLPolicy.Torch.ElasticPolicy = &trainer.ElasticPolicy{}
		return torchRuntime(spec)
	}

	for name, tc := range map[string]struct {
		state clusterState
		// want is 0 if the field must stay unset.
		want int32
	}{
		"the cache lacks an edit":       {state: clusterState{cached: elastic(2), live: elastic(4)}, want: 4},
		"the cache lacks the runtime":   {state: clusterState{live: elastic(4)}, want: 4},
		"the API server is unavailable": {state: clusterState{cached: elastic(2), unavailable: true}, want: 2},
		"no longer elastic":             {state: clusterState{cached: elastic(2), live: torchRuntime(builders.TorchSpec())}},
	} {
		t.Run(name, func(t *testing.T) {
			job := builders.TrainJob("a", builders.Runtime(trainer.ClusterTrainingRuntimeKind, "torch"))
			overrides := ptr.Deref(tc.state.start(t).mutated(t, nil, job).Spec.Trainer, trainer.Trainer{})
			if got := ptr.Deref(overrides.NumNodes, 0); got != tc.want {
				t.Errorf("got numNodes %d, want %d", got, tc.want)
			}
		})
	}
}
