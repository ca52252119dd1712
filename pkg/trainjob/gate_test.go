package trainjob_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
)

func TestStepsToGate(t *testing.T) {
	job := func(name string, after ...string) jobset.ReplicatedJob {
		rjob := jobset.ReplicatedJob{Name: name}
		for _, dependency := range after {
			rjob.DependsOn = append(rjob.DependsOn, jobset.DependsOn{Name: dependency, Status: jobset.DependencyComplete})
		}
		return rjob
	}
	pipeline := []jobset.ReplicatedJob{job("download"), job("node", "download"), job("export", "node"), job("upload", "export")}
	withEvaluator := []jobset.ReplicatedJob{job("node"), job("evaluator"), job("upload", "node")}
	mpi := []jobset.ReplicatedJob{job("node"), job("launcher"), job("upload", "launcher")}

	long := []jobset.ReplicatedJob{job("node"), job("step-0", "node")}
	for i := range trainer.MaxFinishedSteps {
		long = append(long, job(fmt.Sprint("step-", i+1), fmt.Sprint("step-", i)))
	}

	for name, tc := range map[string]struct {
		jobs    []jobset.ReplicatedJob
		targets []string
		change  func(*jobset.JobSet)
		want    []string
	}{
		"all steps after training":        {jobs: pipeline, want: []string{"export", "upload"}},
		"no step follows training":        {jobs: pipeline[:2]},
		"a side job":                      {jobs: withEvaluator, targets: []string{"upload"}, want: []string{"upload"}},
		"a required partner":              {jobs: withEvaluator, targets: []string{"upload", "evaluator"}},
		"a partner without a policy":      {jobs: withEvaluator},
		"MPI workers that never exit":     {jobs: mpi, targets: []string{"upload"}, want: []string{"upload"}},
		"MPI workers that must complete":  {jobs: mpi},
		"more steps than the status fits": {jobs: long},
		"no backoffLimit":                 {jobs: pipeline, change: func(js *jobset.JobSet) { js.Labels = nil }},
		"the Jobs are in another cluster": {
			jobs:   pipeline,
			change: func(js *jobset.JobSet) { js.Spec.ManagedBy = new("example.com/other") },
		},
		"training has finished in an earlier attempt": {
			jobs: []jobset.ReplicatedJob{job("upload")},
			change: func(js *jobset.JobSet) {
				js.Annotations = map[string]string{trainjob.AnnotationTrainingFinished: "true"}
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			js := &jobset.JobSet{Spec: jobset.JobSetSpec{ReplicatedJobs: tc.jobs}}
			js.Labels = map[string]string{trainer.LabelAttempt: "1"}
			js.Spec.SuccessPolicy = &jobset.SuccessPolicy{Operator: jobset.OperatorAll, TargetReplicatedJobs: tc.targets}
			if tc.change != nil {
				tc.change(js)
			}

			if diff := cmp.Diff(tc.want, trainjob.StepsToGate(js)); diff != "" {
				t.Errorf("Unexpected steps (-want +got):\n%s", diff)
			}
		})
	}
}
