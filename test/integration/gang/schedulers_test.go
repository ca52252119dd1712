package gang

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render/gang"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

const (
	schedulerPluginsRelease = "sigs.k8s.io/scheduler-plugins@v0.34.7"
	volcanoRelease          = "volcano.sh/volcano@v1.14.1"
)

// schedulerReleases builds both schedulers with the same libraries, so that these are compiled only once.
var schedulerReleases = []string{schedulerPluginsRelease, volcanoRelease, "volcano.sh/apis@v1.14.1", "k8s.io/kubernetes@v1.34.4"}

const coschedulingConfig = `apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
leaderElection: {leaderElect: false}
clientConnection: {kubeconfig: %q}
profiles:
- schedulerName: coscheduling
  plugins:
    multiPoint: {enabled: [{name: Coscheduling}]}
    queueSort: {enabled: [{name: Coscheduling}], disabled: [{name: "*"}]}
`

func TestCoscheduling(t *testing.T) {
	installScheduler(t, schedulerPluginsRelease, "config/crd/bases")
	config := writeTempFile(t, fmt.Sprintf(coschedulingConfig, env.Cluster.Kubeconfig()))
	startCommand(t, "sigs.k8s.io/scheduler-plugins/cmd/scheduler", "--config="+config, "--secure-port=0")
	policy := trainer.PodGroupPolicySource{Coscheduling: &trainer.CoschedulingPodGroupPolicySource{}}

	t.Run("a gang is scheduled together or not at all", func(t *testing.T) { testAllOrNothing(t, "coscheduling", policy) })
	t.Run("two MPI TrainJobs take turns", func(t *testing.T) { testMPITakesTurns(t, "coscheduling", policy) })
}

func TestVolcano(t *testing.T) {
	source := installScheduler(t, volcanoRelease, "config/crd/volcano/bases")
	flags := []string{"--kubeconfig=" + env.Cluster.Kubeconfig(), "--leader-elect=false"}
	// These controllers open the queues, and create PodGroups for pods that have none, such as initializers.
	startCommand(t, "volcano.sh/volcano/cmd/controller-manager", append(flags, "--controllers=+queue-controller,+pg-controller")...)
	startCommand(t, "volcano.sh/volcano/cmd/scheduler",
		append(flags, "--scheduler-conf="+filepath.Join(source, "installer/helm/chart/volcano/config/volcano-scheduler.conf"))...)

	t.Run("a gang is scheduled together or not at all", func(t *testing.T) { testAllOrNothing(t, "volcano", volcanoPolicy) })
	t.Run("two MPI TrainJobs take turns", func(t *testing.T) { testMPITakesTurns(t, "volcano", volcanoPolicy) })
	t.Run("a queue limits the TrainJobs that are not suspended or finished", func(t *testing.T) {
		t.Run("with initializers", func(t *testing.T) { testQueueLimit(t, builders.InitializerSpec()) })
		t.Run("without initializers", func(t *testing.T) { testQueueLimit(t, builders.TorchSpec()) })
	})
	t.Run("a queue counts the MPI launcher", testQueueCountsLauncher)
	t.Run("a gang leaves quota for its initializers and its upload", testStepsShareQueue)
}

var volcanoPolicy = trainer.PodGroupPolicySource{Volcano: &trainer.VolcanoPodGroupPolicySource{}}

// largeNode is the capacity of a node with eight GPUs.
var largeNode = corev1.ResourceList{
	corev1.ResourceCPU:    resource.MustParse("32"),
	corev1.ResourceMemory: resource.MustParse("256Gi"),
	corev1.ResourcePods:   resource.MustParse("20"),
	cluster.GPU:           resource.MustParse("8"),
}

// createQueue creates a Volcano queue that is named after a namespace, and selects it in a runtime.
func createQueue(t *testing.T, ns, capability string, spec *trainer.TrainingRuntimeSpec) {
	t.Helper()
	const queue = `{"apiVersion": "scheduling.volcano.sh/v1beta1", "kind": "Queue", "metadata": {"name": %q}, "spec": {"capability": %s}}`
	env.Kubectl(t, "create", "-f", writeTempFile(t, fmt.Sprintf(queue, ns, capability)))
	spec.Template.Annotations = map[string]string{gang.VolcanoQueueAnnotation: ns}
}

// testQueueLimit runs two TrainJobs in a queue that has quota for one.
func testQueueLimit(t *testing.T, base trainer.TrainingRuntimeSpec) {
	ns := createNamespaceWithNodes(t, emptyNodeLabels(4)...)
	spec := withPodGroup(dedicatedRuntime(ns, base, 2), "volcano", volcanoPolicy)
	createQueue(t, ns, `{"cpu": 2}`, &spec)
	env.NewRuntime(t, ns, spec)
	env.NewTrainJob(t, ns, "a")
	waitForRunningPods(t, ns, "a", 2)
	env.PatchTrainJob(t, ns, "a", harness.SuspendPatch)
	env.WaitForState(t, ns, "a", trainer.TrainJobSuspended, "", timeout)
	waitForRunningPods(t, ns, "a", 0)
	// Give Volcano several scheduling cycles to reserve quota for a PodGroup without pods.
	harness.Consistently(t, 5*time.Second, func() string { return "" })

	env.NewTrainJob(t, ns, "b")
	waitForRunningPods(t, ns, "b", 2)
	env.PatchTrainJob(t, ns, "a", harness.ResumePatch)
	expectNoBoundPods(t, ns, "a")
	t.Log(runSuggestedCommand(t, ns, "a"))
	runToCompletion(t, ns, "b", 2)
	runToCompletion(t, ns, "a", 2)
}

// testQueueCountsLauncher submits an MPI TrainJob with 16 GPUs to a queue that allows 8.
func testQueueCountsLauncher(t *testing.T) {
	ns := createNamespaceWithNodesOfSize(t, largeNode, emptyNodeLabels(2)...)
	spec := mpiGangRuntime(t, ns)
	createQueue(t, ns, `{"nvidia.com/gpu": 8}`, &spec)
	env.NewRuntime(t, ns, spec)
	env.NewTrainJob(t, ns, "a", withTwoGPUNodes)

	expectNoBoundPods(t, ns, "a")
	if output := runSuggestedCommand(t, ns, "a"); !strings.Contains(output, "queue resource quota insufficient") {
		t.Errorf("the suggested command does not show that the queue is full:\n%s", output)
	}

	env.Kubectl(t, "patch", "queues.scheduling.volcano.sh", ns, "--type=merge", "-p", `{"spec": {"capability": {"nvidia.com/gpu": 16}}}`)
	runMPIToCompletion(t, ns, "a")
}

// testStepsShareQueue runs training pods that leave too little quota for the other steps to run beside them.
func testStepsShareQueue(t *testing.T) {
	ns := createNamespaceWithNodesOfSize(t, largeNode, emptyNodeLabels(2)...)
	spec := builders.InitializerSpec()
	upload := builders.ReplicatedJob("upload", "", "upload")
	upload.DependsOn = []jobset.DependsOn{{Name: "node", Status: jobset.DependencyComplete}}
	spec.Template.Spec.ReplicatedJobs = append(spec.Template.Spec.ReplicatedJobs, upload)
	spec = withPodGroup(dedicatedRuntime(ns, spec, 2), "volcano", volcanoPolicy)

	// The cluster has other nodes, so this queue stands for the default queue of a cluster with these two.
	createQueue(t, ns, `{"cpu": 64}`, &spec)
	for i := range spec.Template.Spec.ReplicatedJobs {
		rjob := &spec.Template.Spec.ReplicatedJobs[i]
		pod := &rjob.Template.Spec.Template
		cpus := "31"
		if rjob.Name != "node" {
			cpus = "4"
			metav1.SetMetaDataAnnotation(&pod.ObjectMeta, gang.VolcanoQueueAnnotation, ns)
		}
		pod.Spec.Containers[0].Resources.Requests = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(cpus)}
	}

	env.NewRuntime(t, ns, spec)
	env.NewTrainJob(t, ns, "a")
	runToCompletion(t, ns, "a", 2)
}

// testMPITakesTurns lets two MPI TrainJobs wait for the two nodes of a third.
func testMPITakesTurns(t *testing.T, scheduler string, policy trainer.PodGroupPolicySource) {
	ns := createNamespaceWithNodesOfSize(t, largeNode, emptyNodeLabels(2)...)
	env.NewRuntime(t, ns, withPodGroup(mpiGangRuntime(t, ns), scheduler, policy))
	env.NewTrainJob(t, ns, "first", withTwoGPUNodes)
	waitForRunningPods(t, ns, "first", 1)
	for _, name := range []string{"a", "b"} {
		env.NewTrainJob(t, ns, name, withTwoGPUNodes)
		expectNoBoundPods(t, ns, name)
	}

	// A launcher that fails is replaced, and joins the workers that are already running.
	env.ExitPod(t, waitForLauncher(t, ns, "first"), 1)
	env.WaitForField(t, ns, "job/first-launcher-0", "{.status.failed}", "1")
	runMPIToCompletion(t, ns, "first")

	var running, waiting string
	// Coscheduling can miss a free node until kube-scheduler's periodic retry, after five minutes.
	harness.Eventually(t, 10*time.Minute, func() string {
		running, waiting = "a", "b"
		if len(listBoundPods(t, ns, running)) == 0 {
			running, waiting = waiting, running
		}
		if len(listBoundPods(t, ns, running)) == 0 {
			return "no worker is bound"
		}
		return ""
	})
	waitForLauncher(t, ns, running)
	expectNoBoundPods(t, ns, waiting)
	runMPIToCompletion(t, ns, running)
	runMPIToCompletion(t, ns, waiting)
}

// withTwoGPUNodes requests a launcher and a worker that each fill a largeNode.
var withTwoGPUNodes = builders.Trainer(trainer.Trainer{
	NumNodes:         new(int32(2)),
	Command:          []string{"mpirun", "python", "train.py"},
	ResourcesPerNode: &corev1.ResourceRequirements{Limits: corev1.ResourceList{cluster.GPU: largeNode[cluster.GPU]}},
})

// mpiGangRuntime returns the example runtime. Its pods use the dedicated nodes, and run until they are released.
func mpiGangRuntime(t *testing.T, ns string) trainer.TrainingRuntimeSpec {
	t.Helper()
	manifest, err := os.ReadFile(harness.ArtifactPath("examples", "runtimes", "mpi-gang.yaml"))
	harness.Must(t, err)
	var runtime trainer.TrainingRuntime
	harness.Must(t, yaml.UnmarshalStrict(manifest, &runtime))

	for i := range runtime.Spec.Template.Spec.ReplicatedJobs {
		pod := &runtime.Spec.Template.Spec.ReplicatedJobs[i].Template.Spec.Template
		pod.Spec.NodeSelector = map[string]string{dedicatedLabel: ns}
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, cluster.HoldAnnotation, cluster.HoldRunning)
	}
	return runtime.Spec
}

// waitForLauncher returns the MPI launcher of a TrainJob once it is running.
func waitForLauncher(t *testing.T, ns, job string) corev1.Pod {
	t.Helper()
	var pods []corev1.Pod
	harness.Eventually(t, timeout, func() string {
		pods = env.ListActivePods(t, ns, job, "launcher")
		if len(pods) != 1 || pods[0].Status.Phase != corev1.PodRunning {
			return fmt.Sprintf("the launcher of TrainJob %s is not running: %s", job, env.TrainJob(t, ns, job).Status.Message)
		}
		return ""
	})
	return pods[0]
}

func runMPIToCompletion(t *testing.T, ns, job string) {
	t.Helper()
	waitForRunningPods(t, ns, job, 1)
	waitForLauncher(t, ns, job)
	env.ReleasePods(t, ns, job, "launcher")
	env.WaitForState(t, ns, job, trainer.TrainJobComplete, "", timeout)
}

// runSuggestedCommand waits until a TrainJob's status suggests describing its PodGroup, and returns the output of that command.
func runSuggestedCommand(t *testing.T, ns, job string) string {
	t.Helper()
	var command string
	harness.Eventually(t, timeout, func() string {
		message := env.TrainJob(t, ns, job).Status.Message
		if _, command, _ = strings.Cut(message, "kubectl "); !strings.HasPrefix(command, "describe podgroups") {
			return fmt.Sprintf("the status does not point to the PodGroup: %s", message)
		}
		return ""
	})
	return env.Kubectl(t, strings.Fields(command)...)
}

// testAllOrNothing runs a gang of three pods on two nodes, and then adds a third node.
func testAllOrNothing(t *testing.T, scheduler string, policy trainer.PodGroupPolicySource) {
	ns := createNamespaceWithNodes(t, emptyNodeLabels(2)...)
	spec := withPodGroup(dedicatedRuntime(ns, builders.InitializerSpec(), 3), scheduler, policy)
	env.NewRuntime(t, ns, harness.WithBackoffLimit(spec, 1))
	env.NewTrainJob(t, ns, "a")
	expectNoBoundPods(t, ns, "a")

	size := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1"), corev1.ResourcePods: resource.MustParse("20")}
	if err := env.Cluster.AddNode(t.Context(), ns+"-added", map[string]string{dedicatedLabel: ns}, size); err != nil {
		t.Fatal(err)
	}
	// Coscheduling does not watch nodes, so it can take kube-scheduler's periodic retry, after five minutes, to notice the node.
	harness.Eventually(t, 10*time.Minute, func() string {
		if len(listBoundPods(t, ns, "a")) == 0 {
			return "no training pod is bound"
		}
		return ""
	})
	// The pods of the second attempt reuse the PodGroup.
	env.ExitPod(t, waitForRunningPods(t, ns, "a", 3)[0], 1)
	env.WaitForAttempt(t, ns, "a", 2)
	runToCompletion(t, ns, "a", 3)
}

// withPodGroup sets a runtime's podGroupPolicy, and makes all of its pods use the given scheduler.
func withPodGroup(spec trainer.TrainingRuntimeSpec, scheduler string, policy trainer.PodGroupPolicySource) trainer.TrainingRuntimeSpec {
	spec.PodGroupPolicy = &trainer.PodGroupPolicy{PodGroupPolicySource: policy}
	for i := range spec.Template.Spec.ReplicatedJobs {
		spec.Template.Spec.ReplicatedJobs[i].Template.Spec.Template.Spec.SchedulerName = scheduler
	}
	return spec
}

// expectNoBoundPods waits until the scheduler has rejected a training pod, and checks that it binds none of them.
func expectNoBoundPods(t *testing.T, ns, job string) {
	t.Helper()
	harness.Eventually(t, timeout, func() string {
		for _, pod := range env.ListActivePods(t, ns, job, "node") {
			if slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Reason == corev1.PodReasonUnschedulable }) {
				return ""
			}
		}
		return fmt.Sprintf("no training pod of TrainJob %s is unschedulable", job)
	})
	harness.Consistently(t, 5*time.Second, func() string {
		if pods := listBoundPods(t, ns, job); len(pods) > 0 {
			return fmt.Sprintf("%d pods of TrainJob %s are bound, want none", len(pods), job)
		}
		return ""
	})
	status := env.TrainJob(t, ns, job).Status
	t.Logf("TrainJob %s is %s/%s: %s", job, status.State, status.Reason, status.Message)
}

func runToCompletion(t *testing.T, ns, job string, pods int) {
	t.Helper()
	waitForRunningPods(t, ns, job, pods)
	env.ReleasePods(t, ns, job, "node")
	env.WaitForState(t, ns, job, trainer.TrainJobComplete, "", timeout)
}

// installScheduler installs the CRDs of a module and returns its source directory. It skips the test by default.
func installScheduler(t *testing.T, module, crds string) string {
	t.Helper()
	if !harness.IsLong() {
		t.Skipf("builds %s; set TRAINJOB_LONG=1 to run it", module)
	}
	source, err := cluster.ModuleDir(t.Context(), module)
	if err != nil {
		t.Fatal(err)
	}
	if err := env.Cluster.InstallCRDs(t.Context(), filepath.Join(source, crds)); err != nil {
		t.Fatal(err)
	}
	return source
}

// startCommand builds a command of schedulerReleases, and runs it until the test ends.
func startCommand(t *testing.T, pkg string, args ...string) {
	t.Helper()
	binary := filepath.Join(harness.SourceDir(), ".local", "programs", pkg)
	if err := cluster.BuildTool(t.Context(), pkg, binary, schedulerReleases...); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	cmd := exec.CommandContext(t.Context(), binary, args...)
	cmd.Stdout, cmd.Stderr = &log, &log
	// The cache mutation detector is meant for the controller under test.
	cmd.Env = append(os.Environ(), "KUBE_CACHE_MUTATION_DETECTOR=false")
	if err := cluster.StartChild(cmd); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cmd.Wait(); t.Failed() {
			t.Logf("%s (%v):\n%s", pkg, err, log.String()[max(log.Len()-4000, 0):])
		}
	})
}

func writeTempFile(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file.yaml")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
