package validation

import (
	"slices"
	"testing"

	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

// withLateLauncher makes the launcher of builders.MPISpec wait for its workers.
func withLateLauncher(spec *trainer.TrainingRuntimeSpec) {
	slices.Reverse(spec.Template.Spec.ReplicatedJobs)
	getReplicatedJob(spec, "launcher").DependsOn = []jobset.DependsOn{{Name: "node", Status: jobset.DependencyReady}}
}

func TestSplitMPIGangWarning(t *testing.T) {
	const (
		coscheduling = `podGroupPolicy: {coscheduling: {}}`
		dependsOnFix = "give both the same dependsOn, and let the launcher's Job retry"
	)

	afterDownload := func(names ...string) specChange {
		return func(spec *trainer.TrainingRuntimeSpec) {
			jobs := &spec.Template.Spec.ReplicatedJobs
			*jobs = slices.Insert(*jobs, 0, builders.ReplicatedJob("download", "", "download"))
			for _, name := range names {
				getReplicatedJob(spec, name).DependsOn = []jobset.DependsOn{{Name: "download", Status: jobset.DependencyComplete}}
			}
		}
	}
	inOrder := func(spec *trainer.TrainingRuntimeSpec) {
		spec.Template.Spec.StartupPolicy = &jobset.StartupPolicy{StartupPolicyOrder: jobset.InOrder}
	}

	for name, tc := range map[string]struct {
		// policy is YAML that is added to the runtime's spec.
		policy string
		order  specChange
		want   string
	}{
		"coscheduling":       {policy: coscheduling, order: withLateLauncher, want: dependsOnFix},
		"kube-scheduler":     {policy: `scheduling: {}`, order: withLateLauncher, want: dependsOnFix},
		"no gang scheduling": {order: withLateLauncher},
		"basic policy":       {policy: `scheduling: {schedulingPolicy: {basic: {}}}`, order: withLateLauncher},
		"a gang of workers": {
			policy: `scheduling: {replicatedJobs: [{targetReplicatedJobs: [node]}]}`,
			order:  withLateLauncher,
			want:   dependsOnFix,
		},
		"workers without a PodGroup": {
			policy: `scheduling: {replicatedJobs: [{targetReplicatedJobs: [launcher]}]}`,
			order:  withLateLauncher,
		},
		"InOrder":                            {policy: coscheduling, order: inOrder, want: "remove the InOrder startupPolicy"},
		"only the launcher waits for a step": {policy: coscheduling, order: afterDownload("launcher"), want: dependsOnFix},
		"both wait for a step":               {policy: coscheduling, order: afterDownload("launcher", "node")},
	} {
		t.Run(name, func(t *testing.T) {
			spec := applyChanges(builders.MPISpec(), tc.order)
			if err := yaml.UnmarshalStrict([]byte("{"+tc.policy+"}"), &spec); err != nil {
				t.Fatal(err)
			}
			// As in the bundled runtimes, a TrainJob has no workers by default.
			spec.MLPolicy.NumNodes = new(int32(1))
			spec.MLPolicy.MPI.RunLauncherAsNode = new(true)

			expectWarning(t, reviewRuntime("mpi", spec), tc.want)
			expectWarning(t, ValidateCreate(makeTrainJob(`spec: {trainer: {numNodes: 2}}`), makeRuntime(spec)), tc.want)
			expectWarning(t, ValidateCreate(makeTrainJob(`spec: {trainer: {numNodes: 1}}`), makeRuntime(spec)), "")
		})
	}
}
