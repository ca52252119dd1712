package render

import (
	"fmt"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/container"
)

// withTwoReplicas sets replicas to 2 on the `node` replicated job.
func withTwoReplicas(spec *trainer.TrainingRuntimeSpec) {
	trainjob.FindReplicatedJob(&spec.Template.Spec, "node").Replicas = 2
}

func TestMultiReplicaRanks(t *testing.T) {
	for variable, source := range map[string]trainer.MLPolicySource{
		"JAX_PROCESS_ID": {JAX: &trainer.JAXMLPolicySource{}},
		"DMLC_TASK_ID":   {XGBoost: &trainer.XGBoostMLPolicySource{}},
		"PET_NODE_RANK": {Torch: &trainer.TorchMLPolicySource{EnvInjection: &trainer.EnvInjection{
			Targets: []trainer.EnvInjectionTarget{{JobName: "node", ContainerNames: []string{"check"}}},
		}}},
	} {
		t.Run(variable, func(t *testing.T) {
			// The second argument checks that the wrapper does not split or expand arguments.
			command, args := []string{"sh", "-c", `echo "$` + variable + ` $0"`}, []string{"a  * $HOME"}
			runtime := torchRuntime(withFramework(source), withTwoReplicas, func(spec *trainer.TrainingRuntimeSpec) {
				if source.Torch != nil {
					getPodSpec(&spec.Template.Spec.ReplicatedJobs[0]).InitContainers = []corev1.Container{{Name: "check", Command: command, Args: args}}
				}
			})
			objects := mustRender(t, trainJob(withTrainer(trainer.Trainer{NumNodes: new(int32(6)), Command: command, Args: args})), runtime)
			rjob := &objects.JobSet.Spec.ReplicatedJobs[0]
			if job := rjob.Template.Spec; objects.Nodes != 6 || rjob.Replicas != 2 || *job.Parallelism != 3 || *job.Completions != 3 {
				t.Fatalf("got %d nodes in %d Jobs with parallelism %d and completions %d, want 6, 2, 3 and 3",
					objects.Nodes, rjob.Replicas, *job.Parallelism, *job.Completions)
			}
			for rank := range 6 {
				annotations := map[string]string{jobset.JobIndexKey: fmt.Sprint(rank / 3), batchv1.JobCompletionIndexAnnotation: fmt.Sprint(rank % 3)}
				for _, c := range allContainers(getPodSpec(rjob)) {
					if got, want := container.Run(t, &c, annotations), fmt.Sprintf("%d a  * $HOME\n", rank); got != want {
						t.Errorf("container %s printed %q, want %q", c.Name, got, want)
					}
				}
			}
		})
	}
}

func TestMultiReplicaAddresses(t *testing.T) {
	for name, tc := range map[string]struct {
		runtime  Runtime
		nodes    int32
		replicas int32
		want     string
	}{
		"Flux": {torchRuntime(withFramework(trainer.MLPolicySource{Flux: &trainer.FluxMLPolicySource{}}), withTwoReplicas), 4, 2,
			"hosts='bert-node-0-[0-1],bert-node-1-[0-1]'"},
		"MPI": {mpiRuntime(withTwoReplicas), 4, 2,
			`"bert-node-0-0.bert slots=1\nbert-node-0-1.bert slots=1\nbert-node-1-0.bert slots=1\nbert-node-1-1.bert slots=1\n"`},
		"MPI with the launcher as a node": {mpiRuntime(withTwoReplicas, withLauncherAsNode), 3, 2,
			`"bert-launcher-0-0.bert slots=1\nbert-node-0-0.bert slots=1\nbert-node-1-0.bert slots=1\n"`},
		"MPI workers that do not divide evenly": {mpiRuntime(withTwoReplicas), 3, 1,
			`"bert-node-0-0.bert slots=1\nbert-node-0-1.bert slots=1\nbert-node-0-2.bert slots=1\n"`},
	} {
		t.Run(name, func(t *testing.T) {
			objects := mustRender(t, trainJob(withTrainer(trainer.Trainer{NumNodes: &tc.nodes})), tc.runtime)
			if got := toJSON(t, objects.ConfigMaps); !strings.Contains(got, tc.want) {
				t.Errorf("expected the ConfigMaps to contain %s, got:\n%s", tc.want, got)
			}
			if got := trainjob.FindReplicatedJob(&objects.JobSet.Spec, "node").Replicas; got != tc.replicas {
				t.Errorf("got %d replicas, want %d", got, tc.replicas)
			}
		})
	}
}

func TestReplicasWithoutPolicy(t *testing.T) {
	objects := mustRender(t, trainJob(), torchRuntime(withoutPolicy, withTwoReplicas, func(spec *trainer.TrainingRuntimeSpec) {
		spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Parallelism = new(int32(3))
	}))
	if got := *objects.JobSet.Spec.ReplicatedJobs[0].Template.Spec.Parallelism; objects.Nodes != 6 || got != 3 {
		t.Errorf("got %d nodes and parallelism %d, want 6 and 3", objects.Nodes, got)
	}
}

func TestJAXEnvironment(t *testing.T) {
	jax := withFramework(trainer.MLPolicySource{JAX: &trainer.JAXMLPolicySource{}})

	t.Run("several replicas without a command get none", func(t *testing.T) {
		objects := mustRender(t, trainJob(withTrainer(trainer.Trainer{NumNodes: new(int32(4))})), torchRuntime(jax, withTwoReplicas))
		if node := trainerPod(t, objects).Containers[0]; len(node.Env)+len(node.Command) > 0 {
			t.Errorf("got the command %q and the environment %v, want neither", node.Command, node.Env)
		}
	})

	t.Run("a TrainJob can set its own values", func(t *testing.T) {
		own := corev1.EnvVar{Name: "JAX_COORDINATOR_ADDRESS", Value: "elsewhere:1234"}
		objects := mustRender(t, trainJob(withTrainer(trainer.Trainer{Env: []corev1.EnvVar{own}})), torchRuntime(jax))
		if env := trainerPod(t, objects).Containers[0].Env; len(env) != 3 || env[2] != own {
			t.Errorf("got the environment %v, want two injected variables and %v", env, own)
		}
	})
}

func TestSeveralInitializers(t *testing.T) {
	runtime := runtimeWithInitializers()
	rjobs := runtime.Spec.Template.Spec.ReplicatedJobs
	rjobs[0].Replicas = 2
	rjobs[1] = replicatedJob("mirror", trainer.StepDatasetInitializer, trainer.StepDatasetInitializer)

	objects := mustRender(t, trainJob(func(spec *trainer.TrainJobSpec) {
		spec.Initializer = &trainer.Initializer{Dataset: &trainer.DatasetInitializer{StorageURI: new("s3://data")}}
	}), runtime)
	for i, replicas := range []int32{2, 1} {
		rjob := &objects.JobSet.Spec.ReplicatedJobs[i]
		if env := getPodSpec(rjob).Containers[0].Env; rjob.Replicas != replicas || len(env) != 1 || env[0].Value != "s3://data" {
			t.Errorf("got %d replicas of %s with the environment %v, want %d with STORAGE_URI", rjob.Replicas, rjob.Name, env, replicas)
		}
	}
}

func TestCompletionMode(t *testing.T) {
	nonIndexed := func(spec *trainer.TrainingRuntimeSpec) {
		for i := range spec.Template.Spec.ReplicatedJobs {
			spec.Template.Spec.ReplicatedJobs[i].Template.Spec.CompletionMode = new(batchv1.NonIndexedCompletion)
		}
	}

	for name, tc := range map[string]struct {
		runtime Runtime
		want    batchv1.CompletionMode
	}{
		"PyTorch":      {torchRuntime(nonIndexed), batchv1.IndexedCompletion},
		"MPI":          {mpiRuntime(nonIndexed), batchv1.IndexedCompletion},
		"no framework": {torchRuntime(withoutPolicy, nonIndexed), batchv1.NonIndexedCompletion},
	} {
		for _, rjob := range mustRender(t, trainJob(), tc.runtime).JobSet.Spec.ReplicatedJobs {
			if got := *rjob.Template.Spec.CompletionMode; got != tc.want {
				t.Errorf("%s: got completion mode %s for %s, want %s", name, got, rjob.Name, tc.want)
			}
		}
	}
}
