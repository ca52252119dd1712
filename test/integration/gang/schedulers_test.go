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

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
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

	testAllOrNothing(t, "coscheduling", trainer.PodGroupPolicySource{Coscheduling: &trainer.CoschedulingPodGroupPolicySource{}})
}

func TestVolcano(t *testing.T) {
	source := installScheduler(t, volcanoRelease, "config/crd/volcano/bases")
	flags := []string{"--kubeconfig=" + env.Cluster.Kubeconfig(), "--leader-elect=false"}
	// These controllers open the queues, and create PodGroups for pods that have none, such as initializers.
	startCommand(t, "volcano.sh/volcano/cmd/controller-manager", append(flags, "--controllers=+queue-controller,+pg-controller")...)
	startCommand(t, "volcano.sh/volcano/cmd/scheduler",
		append(flags, "--scheduler-conf="+filepath.Join(source, "installer/helm/chart/volcano/config/volcano-scheduler.conf"))...)
	policy := trainer.PodGroupPolicySource{Volcano: &trainer.VolcanoPodGroupPolicySource{}}

	t.Run("a gang is scheduled together or not at all", func(t *testing.T) { testAllOrNothing(t, "volcano", policy) })
	t.Run("a queue limits the TrainJobs that are not suspended or finished", func(t *testing.T) {
		ns := createNamespaceWithNodes(t, emptyNodeLabels(4)...)
		env.Kubectl(t, "create", "-f", writeTempFile(t, fmt.Sprintf(
			`{"apiVersion": "scheduling.volcano.sh/v1beta1", "kind": "Queue", "metadata": {"name": %q}, "spec": {"capability": {"cpu": 2}}}`, ns)))
		spec := podGroupRuntime(ns, 2, "volcano", policy)
		spec.Template.Annotations = map[string]string{"scheduling.volcano.sh/queue-name": ns}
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
		runToCompletion(t, ns, "b", 2)
		runToCompletion(t, ns, "a", 2)
	})
}

// testAllOrNothing runs a gang of three pods on two nodes, and then adds a third node.
func testAllOrNothing(t *testing.T, scheduler string, policy trainer.PodGroupPolicySource) {
	ns := createNamespaceWithNodes(t, emptyNodeLabels(2)...)
	env.NewRuntime(t, ns, harness.WithBackoffLimit(podGroupRuntime(ns, 3, scheduler, policy), 1))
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

// podGroupRuntime returns a runtime with initializers, all of whose pods use the given scheduler.
func podGroupRuntime(ns string, nodes int32, scheduler string, policy trainer.PodGroupPolicySource) trainer.TrainingRuntimeSpec {
	spec := dedicatedRuntime(ns, builders.InitializerSpec(), nodes)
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
