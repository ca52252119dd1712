//go:build linux

package e2e

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/rest"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/nodes"
	"github.com/trainjob/controller/test/util/plugin"
)

// TestPluginRun runs directories with the kubectl plugin. TestAcceptance has the basic scenario.
func TestPluginRun(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)

	for name, test := range map[string]func(*testing.T){
		"Typo":           testRunTypo,
		"Snapshot":       testRunSnapshot,
		"JAX":            testRunJAX,
		"TrainerRuntime": testRunTrainerRuntime,
		"Preflight":      testRunPreflight,
		"Restricted":     testRunRestricted,
		"Registry":       testRunRegistry,
		"Logs":           testRunLogs,
		"AsTyped":        testRunAsTyped,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

// newLocalProject returns a project with a bundled runtime, which change can modify.
func newLocalProject(t *testing.T, runtime string, changes ...func(*scenario, *trainer.TrainingRuntimeSpec)) *project {
	t.Helper()

	s := &scenario{t: t, namespace: env.Namespace(t), job: "job"}
	t.Cleanup(s.dumpOnFailure)

	_, spec := testbed.ExampleWithRuntime("torch", runtime)
	s.mountShared(&spec)
	for _, change := range changes {
		change(s, &spec)
	}

	return newProject(s, spec)
}

func (p *project) write(file, content string) { plugin.WriteFile(p.t, p.source, file, content) }

func (p *project) edit(file, old, replacement string) {
	content, err := os.ReadFile(filepath.Join(p.source, file))
	harness.Must(p.t, err)
	p.write(file, strings.Replace(string(content), old, replacement, 1))
}

// testRunTypo fails in the pod whose log the command does not follow.
func testRunTypo(t *testing.T) {
	p := newLocalProject(t, "torch-distributed")
	p.edit("lib/data/__init__.py", `return batch["input"]`, `return batch["label" if rank == 3 else "input"]`)
	command := p.run("--processes=2", "--", "train.py").ExpectExit(1,
		"Retries:   0", "End of the log of pod job-node-0-1-", "Failed: KeyError: 'label' at __init__.py:26 in load_batch (rank 3")
	t.Log(command.Output())
	p.checkRestarts(0)

	p.edit("lib/data/__init__.py", `"label"`, `"input"`)
	p.job = "fixed"
	p.run("--", "-m", "train", "--log", "x").ExpectExit(0, "with 2 processes and arguments ['--log', 'x']", "weights")
}

func testRunSnapshot(t *testing.T) {
	p := newLocalProject(t, "torch-distributed")
	command := p.run("-e", "FINAL_ATTEMPT=2", "--", "train.py").WaitFor("first version in attempt 1")
	p.edit("conf/train.json", "first", "second")
	p.evictPod(p.pod(0))
	command.ExpectExit(0, "received SIGTERM", "first version in attempt 2")

	// The copy's pods start only after the original's Secret is gone.
	p.user.Start(t, "rerun", p.job).ExpectExit(0)
	p.user.Start(t, "suspend", "job-2").ExpectExit(0)
	env.DeleteTrainJob(t, p.namespace, p.job)
	harness.Eventually(t, defaultTimeout, func() string {
		return regexp.MustCompile(`secret/job-code.*`).FindString(env.Kubectl(t, "-n", p.namespace, "get", "secrets", "-o", "name"))
	})

	p.job = "job-2"
	p.waitForState(trainer.TrainJobSuspended, defaultTimeout)
	expectNoPods(p.scenario)
	resume(p.scenario)
	p.user.Start(t, "logs", "-f", p.job).WaitFor("[pod 0] first version")
}

func testRunJAX(t *testing.T) {
	p := newLocalProject(t, "jax-distributed")
	p.write("gather.py", `import os, jax
from jax.experimental.multihost_utils import process_allgather
jax.distributed.initialize(os.environ["JAX_COORDINATOR_ADDRESS"], int(os.environ["JAX_NUM_PROCESSES"]), int(os.environ["JAX_PROCESS_ID"]))
print("gathered", process_allgather(jax.process_index()))`)
	p.run("--", "gather.py").ExpectExit(0, "Command:   python -u gather.py", "gathered [0 1]")
}

func testRunTrainerRuntime(t *testing.T) {
	p := newLocalProject(t, "torch-distributed", func(_ *scenario, spec *trainer.TrainingRuntimeSpec) {
		spec.RunPolicy = nil
		spec.MLPolicy.Torch = &trainer.TorchMLPolicySource{}
		spec.Template.Spec.ReplicatedJobs[0].Template.Spec.BackoffLimit = nil
		firstPod(spec).RestartPolicy = ""
		firstPod(spec).Containers[0].TerminationMessagePolicy = ""
	})
	p.run("--", "train.py").ExpectExit(0, "Retries:   as in the runtime", "with 2 processes", "weights")

	// The kubelet restarts a container in its pod, where the code is already unpacked.
	p.job = "restarted"
	harness.Must(t, os.Symlink("train.py", filepath.Join(p.source, "link.py")))
	p.run("--", "sh", "-c", "if [ -e marker ]; then echo second; else touch marker; echo first; sleep 10; exit 1; fi").
		ExpectExit(0, "\nfirst\n", "\nsecond\n")
}

func testRunAsTyped(t *testing.T) {
	p := newLocalProject(t, "torch-distributed")
	p.write("t.py", "import os\nprint('rank', os.environ.get('RANK'))")
	p.run("--nodes=1", "--", "python t.py && echo done $((1 + 1))").ExpectExit(0, "\nrank None\ndone 2\n")

	p.job = "python"
	output := p.run("--nodes=1", "--processes=2", "--", "python", "t.py").ExpectExit(0, "runs once in each pod").Stdout()
	if output != "rank None\n" {
		t.Errorf("got output %q, want that of one process without torchrun", output)
	}
}

func testRunPreflight(t *testing.T) {
	p := newLocalProject(t, preflightRuntime)
	p.run("--", "train.py").ExpectExit(0, "weights")
	p.waitForPreflight(report.Pass, "Passed")
}

// createHostClaim creates a claim for a directory of the host.
func (s *scenario) createHostClaim(claim, path string) {
	harness.Must(s.t, testbed.CreateHostClaim(s.t.Context(), env, s.namespace, claim, path))
}

// restrictedJob runs as a user who has neither a name nor a home, on a read-only root file system.
const restrictedJob = `
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
spec:
  runtimePatches:
  - manager: example.com/security
    trainingRuntimeSpec: {template: {spec: {replicatedJobs: [{name: node, template: {spec: {template: {spec: {containers: [{
      name: node,
      securityContext: {runAsNonRoot: true, runAsUser: 1000730000, allowPrivilegeEscalation: false, readOnlyRootFilesystem: true,
        capabilities: {drop: [ALL]}, seccompProfile: {type: RuntimeDefault}}}]}}}}}]}}}`

// testRunRestricted installs a package, and keeps one directory on a claim.
func testRunRestricted(t *testing.T) {
	p := newLocalProject(t, "torch-distributed", (*scenario).enforceRestricted)

	results := filepath.Join(p.dir(), "results")
	harness.Must(t, os.Mkdir(results, 0o777))
	harness.Must(t, os.Chmod(results, 0o777))
	p.createHostClaim("results", results)
	env.Kubectl(t, "-n", p.namespace, "create", "secret", "generic", "hub", "--from-literal=token=abc")

	p.write(wheelName, buildWheel(t, "import os\nwith open('out/token', 'w') as file: file.write(os.environ['TOKEN'])"))
	p.write("out/local.pt", "")
	p.write("requirements.txt", "--no-index\n./"+wheelName)
	p.edit("train.py", "import json", "import extra, json")
	p.write("job.yaml", restrictedJob)

	p.run("-f", filepath.Join(p.source, "job.yaml"), "--requirements=requirements.txt", "--volume=results:/trainjob/code/out",
		"--secret-env=TOKEN=hub:token", "-e", "FINAL_ATTEMPT=2", "--", "train.py").WaitFor("Successfully installed extra-1\n", "weights")
	if token, err := os.ReadFile(filepath.Join(results, "token")); string(token) != "abc" {
		t.Errorf("got %q and error %v from the volume, want the Secret's value", token, err)
	}

	if _, err := os.Stat(filepath.Join(results, "local.pt")); err == nil {
		t.Error("an uploaded file was written to the volume")
	}

	p.user.Start(t, "stacks", p.job).ExpectExit(0, "in load_batch")

	suspend(p.scenario)
	expectNoPods(p.scenario)
	if token := p.fetch(p.job + ":out/token"); token != "abc" {
		t.Errorf("got %q from cp, want the file on the volume", token)
	}
}

func testRunRegistry(t *testing.T) {
	base := startRegistry(t)
	p := newLocalProject(t, "torch-distributed")

	vocabulary := make([]byte, 20<<20)
	rand.Read(vocabulary)
	p.write("conf/vocab.bin", string(vocabulary))
	p.edit("train.py", "import json", "import hashlib, json\nprint(hashlib.sha256(open('conf/vocab.bin', 'rb').read()).hexdigest())")

	p.run("--", "train.py").ExpectExit(1, "20 MiB in conf/vocab.bin", ".trainjobignore", "--registry")
	command := p.run("--image", base, "--registry", nodes.Registry+"/team/code", "--", "train.py").
		ExpectExit(0, "Pushing to", fmt.Sprintf("%x", sha256.Sum256(vocabulary)), "weights")
	t.Log(command.Output())

	if secrets := env.Kubectl(t, "-n", p.namespace, "get", "secrets", "-o", "name"); secrets != "" {
		t.Errorf("got Secrets %q, want none", secrets)
	}
}

// startRegistry runs the CNCF Distribution registry, and returns the name of testbed.DebianImage in it.
func startRegistry(t *testing.T) string {
	if _, err := exec.LookPath("docker-registry"); err != nil {
		t.Skip("docker-registry is not installed: run hack/packages.sh docker-registry")
	}

	dir := t.TempDir()
	address := strings.TrimPrefix(nodes.Registry, "localhost")
	plugin.WriteFile(t, dir, "config.yaml", fmt.Sprintf(`{version: 0.1, http: {addr: %q}, storage: {filesystem: {rootdirectory: %q}}}`, address, dir))
	server := exec.CommandContext(t.Context(), "docker-registry", "serve", filepath.Join(dir, "config.yaml"))
	harness.Must(t, server.Start())
	t.Cleanup(func() { server.Wait() })

	harness.Must(t, exec.Command("tar", "-C", dir, "-xf", testbed.Image{Name: "mpi", Version: "v1.0.0"}.Archive()).Run())
	root, err := layout.ImageIndexFromPath(dir)
	harness.Must(t, err)
	manifest, err := root.IndexManifest()
	harness.Must(t, err)
	index, err := root.ImageIndex(manifest.Manifests[0].Digest)
	harness.Must(t, err)

	base := name.MustParseReference(nodes.Registry + "/" + testbed.DebianImage)
	harness.Eventually(t, defaultTimeout, func() string {
		if err := remote.WriteIndex(base, index); err != nil {
			return err.Error()
		}

		return ""
	})

	return base.Name()
}

// testRunLogs draws a progress bar that does not finish, and then prints numbers while the connections are dropped.
func testRunLogs(t *testing.T) {
	p := newLocalProject(t, "torch-distributed")
	p.write("count.py", `import os, time, tqdm
with tqdm.tqdm(total=10000, bar_format="bar {n}") as bar:
    while not os.path.exists("/shared/continue") and bar.n < 1000:
        time.sleep(0.2)
        bar.update()
assert bar.n < 1000, "the progress bar did not appear"
for i in range(500):
    print("line", i)
    time.sleep(0.02)`)

	admin, err := rest.TransportFor(env.Config)
	harness.Must(t, err)
	proxy := harness.NewAPIProxy(t, env.Config, func(http.RoundTripper) http.RoundTripper { return admin })
	p.user.Kubeconfig = proxy.Kubeconfig(t, p.user.Kubeconfig)

	command := p.run("--nodes=1", "--", "count.py").WaitFor("bar 3\n")
	plugin.WriteFile(t, p.dir(), "continue", "")

	var want strings.Builder
	for i := range 500 {
		line := fmt.Sprintln("line", i)
		want.WriteString(line)
		if i%100 == 0 {
			command.WaitFor(line)
			proxy.CloseConnections()
		}
	}

	lines := regexp.MustCompile(`line .*\n`).FindAllString(command.ExpectExit(0).Stdout(), -1)
	if strings.Join(lines, "") != want.String() {
		t.Errorf("expected each line once, got:\n%s", command.Output())
	}
}

func TestPluginRunInQueue(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)
	setUpKueue(t)
	createClusterQueue(t)

	p := newLocalProject(t, "torch-distributed", func(_ *scenario, spec *trainer.TrainingRuntimeSpec) {
		firstPod(spec).Containers[0].Resources.Requests[corev1.ResourceCPU] = resource.MustParse("10m")
	})
	command := p.run("--queue=team", "--", "train.py").WaitFor("Suspended")
	env.CreateKueueObject(t, "localqueues", p.namespace, `{kind: LocalQueue, metadata: {name: team}, spec: {clusterQueue: `+clusterQueue+`}}`)
	t.Log(command.ExpectExit(0, "Running\n", "weights").Output())
}

// TestPluginStacks is not parallel, because other tests would slow down some ranks, and because it disconnects a node.
func TestPluginStacks(t *testing.T) {
	skipIfShort(t)

	p := newLocalProject(t, "torch-distributed")
	training := p.run("--processes=2", "--progress-deadline=2m", "-e", "FINAL_ATTEMPT=2", "--", "train.py").WaitFor("weights")
	inject := func(fault string) { plugin.WriteFile(t, p.dir(), "fault", fault) }
	expectGroups := func(want string) {
		t.Helper()
		if report, groups := p.stacks(); groups != want {
			t.Errorf("got groups %s, want %s: %+v", groups, want, report)
		}
	}
	waitForOutput := func(pattern string, flags ...string) {
		t.Helper()
		harness.Eventually(t, 90*time.Second, func() string {
			output := p.user.Start(t, append([]string{"stacks", p.job}, flags...)...).ExpectExit(0).Output()
			if !regexp.MustCompile(pattern).MatchString(output) {
				return fmt.Sprintf("the output does not match %s:\n%s", pattern, output)
			}

			t.Log("\n" + output)

			return ""
		})
	}

	expectGroups("[0 1 2 3]")
	for range 100 {
		p.stacks("--duration=50ms")
	}

	inject("slow 2")
	expectGroups("[2] [0 1 3]")
	waitForOutput(`(?s)LINE\n2 \(n.\) .*\n0-1,3 .*waiting in all_reduce`)

	results := regexp.MustCompile(`weights .*\n`).FindAllString(training.Stdout(), -1)
	if len(results) < 2 || sets.New(results...).Len() != 1 {
		t.Errorf("got results %q, want the same one before and during sampling", results)
	}

	inject("hang 1")
	waitForOutput(`(?s)^Hang: .*ank 1.*LINE\n1 \(n.\) +\d+% +__init__.py:22 in load_batch`)
	waitForOutput(`train.py:\d+ in <module>\n.*train.py:\d+ in main\n`, "--full", "--duration=1s")

	inject("gil 3")
	waitForOutput(`LINE\n3 \(n.\) .*holds the GIL`)

	processes, err := nodes.Processes(string(p.pod(0).UID))
	harness.Must(t, err)
	for pid, command := range processes {
		if strings.Contains(command, " -u train.py") {
			harness.Must(t, syscall.Kill(pid, syscall.SIGSTOP))
			break
		}
	}

	waitForOutput(`\n[01] \(n.\) .*is stopped`)

	node := p.pod(1).Spec.NodeName
	harness.Must(t, testCluster.Disconnect(node))
	defer func() {
		harness.Must(t, testCluster.Reconnect(node))
		harness.Must(t, testCluster.WaitForNode(t.Context(), node))
		harness.Must(t, testbed.WaitForRollout(t.Context(), env))
	}()

	waitForOutput(`(?s)LINE\n\? \(` + node + `\) .*is stopped.*waiting in all_reduce`)
}
