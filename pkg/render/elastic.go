package render

import (
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render/framework"
)

// elasticPolicy is what a policy says about changing the number of nodes, nil if nothing.
func elasticPolicy(policy *trainer.MLPolicy) *trainer.ElasticPolicy {
	if policy == nil || policy.Torch == nil {
		return nil
	}
	return policy.Torch.ElasticPolicy.DeepCopy()
}

// widest is a JobSet with as many nodes as its job can ever have: their names must fit.
func widest(js *jobset.JobSet, objects *Objects) *jobset.JobSet {
	if objects.Elastic == nil {
		return js
	}
	js = js.DeepCopy()
	setPods(framework.FindReplicatedJob(&js.Spec, objects.TrainerJob), objects.Elastic.MaxNodes)
	return js
}

// spareNodes is how many nodes a job can do without.
func spareNodes(objects *Objects) int64 {
	if objects.Elastic == nil {
		return 0
	}
	return int64(objects.Nodes - objects.Elastic.MinNodes)
}
