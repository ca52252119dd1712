package trainjob_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
)

func TestRoles(t *testing.T) {
	complete := func(name string) jobset.DependsOn {
		return jobset.DependsOn{Name: name, Status: jobset.DependencyComplete}
	}
	ready := func(name string) jobset.DependsOn {
		return jobset.DependsOn{Name: name, Status: jobset.DependencyReady}
	}
	job := func(name string, dependencies ...jobset.DependsOn) jobset.ReplicatedJob {
		return jobset.ReplicatedJob{Name: name, DependsOn: dependencies}
	}
	trainerJob := func(name string, dependencies ...jobset.DependsOn) jobset.ReplicatedJob {
		rjob := job(name, dependencies...)
		rjob.Template.Labels = map[string]string{trainer.LabelAncestorStep: trainer.StepTrainer}
		return rjob
	}

	for name, tc := range map[string]struct {
		jobs          []jobset.ReplicatedJob
		targets       []string
		omitsTraining bool
		want          trainjob.RoleTable
	}{
		"every role": {
			jobs: []jobset.ReplicatedJob{
				job("download"), job("server", complete("download")), trainerJob("train", ready("server")), job("evaluator", ready("train")),
				job("convert", complete("train")), job("upload", ready("convert")), job("board"),
			},
			targets: []string{"evaluator", "upload"},
			want: trainjob.RoleTable{
				"download": "Before", "server": "Partner", "train": "Training", "evaluator": "Partner",
				"convert": "After", "upload": "After", "board": "Side",
			},
		},
		"without a success policy, every job beside training is a partner": {
			jobs: []jobset.ReplicatedJob{trainerJob("node"), job("board")},
			want: trainjob.RoleTable{"node": "Training", "board": "Partner"},
		},
		"only the MPI workers wait for the download": {
			jobs:    []jobset.ReplicatedJob{job("download"), job("node", complete("download")), trainerJob("launcher")},
			targets: []string{"launcher"},
			want:    trainjob.RoleTable{"download": "Before", "node": "Training", "launcher": "Training"},
		},
		"steps have the names of MPI jobs": {
			jobs: []jobset.ReplicatedJob{job("launcher"), trainerJob("train", complete("launcher")), job("node", complete("train"))},
			want: trainjob.RoleTable{"launcher": "Before", "train": "Training", "node": "After"},
		},
		"no job has the trainer's label": {
			jobs: []jobset.ReplicatedJob{job("launcher"), job("node", complete("launcher"))},
			want: trainjob.RoleTable{"launcher": "Before", "node": "Training"},
		},
		"no job is known to train": {
			jobs:    []jobset.ReplicatedJob{job("chief"), job("worker")},
			targets: []string{"chief"},
			want:    trainjob.RoleTable{"chief": "Partner", "worker": "Partner"},
		},
		"training has finished": {
			jobs:          []jobset.ReplicatedJob{job("proxy"), job("launcher", ready("proxy"))},
			targets:       []string{"launcher"},
			omitsTraining: true,
			want:          trainjob.RoleTable{"proxy": "Side", "launcher": "After"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			js := &jobset.JobSet{}
			js.Spec.ReplicatedJobs = tc.jobs
			js.Spec.SuccessPolicy = &jobset.SuccessPolicy{Operator: jobset.OperatorAll, TargetReplicatedJobs: tc.targets}
			if tc.omitsTraining {
				js.Annotations = map[string]string{trainjob.AnnotationTrainingFinished: "true"}
			}

			if diff := cmp.Diff(tc.want, trainjob.Roles(js)); diff != "" {
				t.Errorf("Unexpected roles (-want +got):\n%s", diff)
			}
		})
	}
}
