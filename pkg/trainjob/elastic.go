package trainjob

import (
	"fmt"

	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
)

// Rescaled says whether a job is to have another number of nodes than the one that its
// status names, and which.
func Rescaled(job *trainer.TrainJob) (nodes int32, rescaled bool) {
	elastic := job.Status.Elastic
	if elastic == nil || job.Status.Nodes == nil || job.Spec.Trainer == nil || job.Spec.Trainer.NumNodes == nil {
		return 0, false
	}
	nodes = *job.Spec.Trainer.NumNodes
	return nodes, nodes != *job.Status.Nodes && nodes >= elastic.MinNodes && nodes <= elastic.MaxNodes
}

// NewElasticStatus is what the status says of a job whose number of nodes may be changed.
func NewElasticStatus(job *trainer.TrainJob, trainerJob string, policy *trainer.ElasticPolicy) *trainer.ElasticStatus {
	if policy == nil {
		return nil
	}
	return &trainer.ElasticStatus{
		MinNodes: policy.MinNodes, MaxNodes: policy.MaxNodes,
		Selector: fmt.Sprintf("%s=%s,%s=%s", jobset.JobSetNameKey, job.Name, jobset.ReplicatedJobNameKey, trainerJob),
	}
}

// NotRescaled is the elastic status of a job whose change of nodes is not carried out, with
// the reason; "" when nothing is in its way any more.
func NotRescaled(job *trainer.TrainJob, message string) *trainer.ElasticStatus {
	if job.Status.Elastic == nil || job.Status.Elastic.Message == message {
		return nil
	}
	elastic := ptr.To(*job.Status.Elastic)
	elastic.Message = report.Truncate(message, maxElasticMessage, "")
	return elastic
}

// maxElasticMessage is the most that status.elastic.message holds, in bytes.
const maxElasticMessage = 4096
