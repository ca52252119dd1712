//go:build linux

package e2e

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

func TestJAXCompletion(t *testing.T) {
	t.Parallel()
	given(t, "a JAX TrainJob with two nodes", withFakeTrainer("jax-distributed"), withArgs("-steps=10")).
		then("it completes", expectComplete).
		then("two processes ran all steps", expectTrainingRuns(1, 2, 10))
}

func TestXGBoostCompletion(t *testing.T) {
	t.Parallel()
	given(t, "an XGBoost TrainJob with three nodes", withFakeTrainer("xgboost-distributed"), withNodes(3, "-steps=10")).
		then("it completes", expectComplete).
		then("three processes ran all steps", expectTrainingRuns(1, 3, 10))
}

func TestMistypedCommand(t *testing.T) {
	t.Parallel()
	spec := torchRuntime()
	withBackoffLimit(1)(&spec)
	given(t, "a TrainJob whose command does not exist", spec, builders.Trainer(trainer.Trainer{Command: []string{"torchrn", "t.py"}})).
		then("it uses its retry, and fails with a message that starts with the cause", func(s *scenario) {
			const cause = `exec: "torchrn": executable file not found`
			if message := s.waitForFailure(trainer.ReasonBackoffLimitExceeded).Status.Message; !strings.HasPrefix(message, cause) {
				s.t.Errorf("got message %q, want it to start with %q", message, cause)
			}
			s.checkRestarts(1)
			s.checkCountedFailures(2)
		})
}

// Completion indexes start at 0 in each Job, so a shell expression computes each pod's rank. Training fails on duplicate ranks.
func TestTrainerReplicas(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	spec := withFakeTrainer("jax-distributed")
	spec.Template.Spec.ReplicatedJobs[0].Replicas = 2
	node := &firstPod(&spec).Containers[0]
	node.Image, node.Command = testbed.DebianImage, []string{"/mpi"} // The image's entrypoint is the fake trainer.
	given(t, "a JAX TrainJob with four nodes in two replicas", spec, withNodes(4, "-steps=10")).
		then("it completes", expectComplete).
		then("four processes ran all steps", expectTrainingRuns(1, 4, 10))
}

func TestRuntimeSnapshotOnResume(t *testing.T) {
	t.Parallel()
	given(t, "a TrainJob that hangs on its first run", torchRuntime(), withTwoProcs("-steps=40", "-fault=hang:0:22:once")).
		when("it has written a checkpoint", waitForCheckpoint).
		when("it hangs", waitForFault).
		when("it is suspended", suspend).
		then("its pods are deleted", expectNoPods).
		when("the runtime is changed to a missing image and then deleted", func(s *scenario) {
			runtimes := env.Trainer.TrainerV1alpha1().TrainingRuntimes(s.namespace)
			live, err := runtimes.Get(s.t.Context(), harness.RuntimeName, metav1.GetOptions{})
			if err != nil {
				s.t.Fatal(err)
			}
			live.Spec.MLPolicy.NumNodes = new(int32(1))
			live.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Image = "none:v1.0.0"
			if _, err := runtimes.Update(s.t.Context(), live, metav1.UpdateOptions{}); err != nil {
				s.t.Fatal(err)
			}
			if err := runtimes.Delete(s.t.Context(), harness.RuntimeName, metav1.DeleteOptions{}); err != nil {
				s.t.Fatal(err)
			}
		}).
		when("it is resumed", resume).
		then("it completes", expectComplete).
		then("it ran with the original runtime", expectTrainingRuns(2, 4, 40))
}

// initializersRuntimeYAML is a runtime whose trainer starts after both initializers have written their files.
const initializersRuntimeYAML = `
mlPolicy: {numNodes: 2, torch: {}}
template:
  spec:
    replicatedJobs:
    - name: dataset-initializer
      template:
        metadata: {labels: {trainer.kubeflow.org/trainjob-ancestor-step: dataset-initializer}}
        spec:
          template:
            spec:
              restartPolicy: Never
              containers: [{name: dataset-initializer, image: "` + trainerImage + `", args: [-prepare=/shared/dataset]}]
    - name: model-initializer
      template:
        metadata: {labels: {trainer.kubeflow.org/trainjob-ancestor-step: model-initializer}}
        spec:
          template:
            spec:
              restartPolicy: Never
              containers: [{name: model-initializer, image: "` + trainerImage + `", args: [-prepare=/shared/model]}]
    - name: node
      dependsOn: [{name: dataset-initializer, status: Complete}, {name: model-initializer, status: Complete}]
      template:
        metadata: {labels: {trainer.kubeflow.org/trainjob-ancestor-step: trainer}}
        spec: {backoffLimit: 0, template: {spec: {restartPolicy: Never, containers: [{name: node, image: "` + trainerImage + `"}]}}}
`

func TestInitializers(t *testing.T) {
	t.Parallel()
	given(t, "a TrainJob with a dataset and a model", mustParseRuntime(initializersRuntimeYAML),
		withTwoProcs("-steps=10", "-needs=/shared/dataset=hf://data/set,/shared/model=hf://mo/del"),
		func(job *trainer.TrainJob) {
			job.Spec.Initializer = &trainer.Initializer{
				Dataset: &trainer.DatasetInitializer{StorageURI: new("hf://data/set")},
				Model:   &trainer.ModelInitializer{StorageURI: new("hf://mo/del")},
			}
		}).
		then("the trainer finds the initializers' files and completes", expectComplete).
		then("four processes ran all steps", expectTrainingRuns(1, 4, 10))
}

// mpiRuntimeYAML is a runtime whose workers run sshd. The launcher connects to them using the hostfile and the keys
// that the controller generates. MaxStartups is raised because probes count as unauthenticated
// connections, and the default limit of 10 can be exceeded under load. The mounted key is also the host key,
// because generating one can take minutes on a busy node.
const mpiRuntimeYAML = `
mlPolicy: {numNodes: 2, mpi: {numProcPerNode: 2, mpiImplementation: OpenMPI, sshAuthMountPath: /root/.ssh}}
template:
  spec:
    network: {publishNotReadyAddresses: true}
    successPolicy: {operator: All, targetReplicatedJobs: [launcher]}
    replicatedJobs:
    - name: node
      template:
        spec:
          backoffLimit: 0
          template:
            spec:
              restartPolicy: Never
              terminationGracePeriodSeconds: 1
              containers:
              - name: node
                image: ` + testbed.DebianImage + `
                command:
                - sh
                - -c
                - "exec /usr/sbin/sshd -De -f /dev/null -h /root/.ssh/id_rsa -o StrictModes=no -o PermitRootLogin=yes -o UsePAM=no -o MaxStartups=1000"
                startupProbe: {tcpSocket: {port: 22}, periodSeconds: 1, failureThreshold: 100}
    - name: launcher
      dependsOn: [{name: node, status: Ready}]
      template:
        metadata: {labels: {trainer.kubeflow.org/trainjob-ancestor-step: trainer}}
        spec: {backoffLimit: 0, template: {spec: {restartPolicy: Never, containers: [{name: node, image: "` + testbed.DebianImage + `"}]}}}
`

// mpiProgram verifies an MPI all-reduce in every step. Rank 0 writes the result to the training log.
const mpiProgram = `
from mpi4py import MPI
world = MPI.COMM_WORLD
for step in range(1, 21):
    want = sum(step + 1000 * rank for rank in range(world.size))
    got = world.allreduce(step + 1000 * world.rank)
    assert got == want, (step, got, want)
hosts = world.gather(MPI.Get_processor_name())
if world.rank == 0:
    with open("/shared/training.log", "a") as log:
        log.write("%d processes on %d hosts\n" % (world.size, len(set(hosts))))
`

func TestOpenMPIOverSSH(t *testing.T) {
	t.Parallel()
	given(t, "an MPI TrainJob with two workers of two slots each", mustParseRuntime(mpiRuntimeYAML), builders.Trainer(trainer.Trainer{
		Command: []string{"mpirun.openmpi", "--allow-run-as-root", "--mca", "pml", "ob1", "--mca", "btl", "tcp,self"},
		Args:    []string{"python3", "-c", mpiProgram},
	})).
		then("it completes", expectComplete).
		then("four processes on two hosts ran the all-reduce", func(s *scenario) {
			if got := strings.Join(s.trainingLog(), "\n"); got != "4 processes on 2 hosts" {
				s.t.Errorf("got training log %q, want 4 processes on 2 hosts", got)
			}
		}).
		then("its workers are stopped", expectNoRunningPods)
}

// TestWebhookRejection verifies that the API server can reach the webhook through its Service and kube-proxy.
func TestWebhookRejection(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	job := builders.TrainJob("job", builders.Runtime(trainer.TrainingRuntimeKind, "missing"))
	job.Namespace = namespace
	_, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Create(t.Context(), job, metav1.CreateOptions{})
	if err == nil || !strings.Contains(err.Error(), "missing") || !strings.Contains(err.Error(), "validate-trainjob.trainer.kubeflow.org") {
		t.Errorf("got error %v, want a webhook rejection that includes the runtime name", err)
	}
}
