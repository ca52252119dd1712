package stack

import (
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// claimJob mounts the claim "data". Its argument specifies whether the mount is read-only.
const claimJob = `
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
spec:
  runtimePatches:
  - manager: example.com/data
    trainingRuntimeSpec: {template: {spec: {replicatedJobs: [{name: node, template: {spec: {template: {spec: {
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}],
      containers: [{name: node, volumeMounts: [{name: data, mountPath: /data, readOnly: %t}]}]}}}}}]}}}`

// The test is not parallel, because it sets an environment variable.
func TestPluginRunRequiresPlaceForResults(t *testing.T) {
	t.Setenv("TRAINJOB_WORKDIR", "")
	p := newProjectWithClaim(t)
	run := func(flags string) *plugin.Command {
		return p.Start(t, slices.Concat([]string{"run", "--dir", p.dir}, strings.Fields(flags), []string{"--", "train.py"})...)
	}

	spec := builders.TorchSpec()
	spec.Template.Spec.VolumeClaimPolicies = testbed.Runtime("torchtune-llama3.2-1b").Template.Spec.VolumeClaimPolicies
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{
		{Name: spec.Template.Spec.VolumeClaimPolicies[0].Templates[0].Name, MountPath: "/data"},
	}
	env.NewNamedRuntime(t, p.Namespace, "claims", spec)
	plugin.WriteFile(t, p.dir, "writable.yaml", fmt.Sprintf(claimJob, false))
	plugin.WriteFile(t, p.dir, "read-only.yaml", fmt.Sprintf(claimJob, true))

	for _, flags := range []string{"", "--dry-run", "--volume=data:/data:ro", "-f " + filepath.Join(p.dir, "read-only.yaml")} {
		run(flags).ExpectExit(1, "--workdir CLAIM", "--workdir None")
	}
	if objects := p.objects(t); objects != "" {
		t.Errorf("a rejected run created %s", objects)
	}

	expectTTL := func(flags, want string) {
		t.Helper()
		if got := run(flags + " --dry-run=server -o jsonpath={.spec.ttlSecondsAfterFinished}").ExpectExit(0).Stdout(); got != want {
			t.Errorf("with %q: got TTL %q, want %q", flags, got, want)
		}
	}
	expectTTL("--workdir=data", "604800")
	expectTTL("--workdir=None", "")
	expectTTL("--volume=data:/data", "")
	expectTTL("--runtime=claims", "")
	expectTTL("-f "+filepath.Join(p.dir, "writable.yaml"), "")

	t.Setenv("TRAINJOB_WORKDIR", "None")
	expectTTL("", "")
	expectTTL("--workdir=data", "604800")
	p.Start(t, "cp", "gone:out", t.TempDir()).ExpectExit(1, "name its claim with --workdir CLAIM")
}

// expectCredentials verifies that a TrainJob reads exactly these environment variables from a Secret that it owns.
func (p *project) expectCredentials(t *testing.T, name string, want map[string]string) {
	t.Helper()

	job := env.TrainJob(t, p.Namespace, name)
	got := map[string]string{}
	for _, variable := range job.Spec.Trainer.Env {
		if variable.ValueFrom == nil {
			continue
		}

		ref := variable.ValueFrom.SecretKeyRef
		secret, err := env.Core.CoreV1().Secrets(p.Namespace).Get(t.Context(), ref.Name, metav1.GetOptions{})
		harness.Must(t, err)
		if !metav1.IsControlledBy(secret, job) {
			t.Errorf("TrainJob %s does not own Secret %s", name, ref.Name)
		}

		got[variable.Name] = string(secret.Data[ref.Key])
	}

	if !maps.Equal(got, want) {
		t.Errorf("TrainJob %s: got credentials %q, want %q", name, got, want)
	}
}

// startRegistry returns the address of a registry that has the image "base".
func startRegistry(t *testing.T) string {
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(server.Close)

	address := server.Listener.Addr().String()
	base, err := name.ParseReference(address + "/base")
	harness.Must(t, err)
	harness.Must(t, remote.Write(base, empty.Image))

	return address
}

// The test is not parallel, because it sets environment variables.
func TestPluginRunCredentials(t *testing.T) {
	want := map[string]string{
		"COPIED":        "hunter1$(A)$$",
		"WANDB_API_KEY": "hunter2",
		"DATABASE":      "postgres://me:hunter3@db/runs",
	}
	t.Setenv("COPIED", want["COPIED"])
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	flags := " -e COPIED -e WANDB_API_KEY=hunter2 -e DATABASE=" + want["DATABASE"] + " -e EPOCHS=3 -e MAX_TOKENS=512 "
	address := startRegistry(t)

	for name, storage := range map[string]string{
		"code in the Secret": "",
		"code in an image":   "--image=" + address + "/base --registry=" + address + "/code",
	} {
		t.Run(name, func(t *testing.T) {
			p := newProject(t)
			output := p.run(t, storage+flags+"--dry-run -o yaml train.py").ExpectExit(0, base64.StdEncoding.EncodeToString([]byte("hunter2"))).Output()
			if strings.Contains(output, "hunter") {
				t.Errorf("a dry run printed a credential outside of its Secret:\n%s", output)
			}

			p.run(t, storage+flags+"--name=first --detach train.py").ExpectExit(0)
			p.expectCredentials(t, "first", want)

			p.Start(t, "rerun", "first", "--name=copy").ExpectExit(0)
			p.expectCredentials(t, "copy", want)

			exported := filepath.Join(t.TempDir(), "job.yaml")
			harness.Must(t, os.WriteFile(exported, []byte(env.Kubectl(t, "-n", p.Namespace, "get", "trainjob", "first", "-o", "yaml")), 0o600))
			p.run(t, storage+" -f "+exported+" --name=exported --detach train.py").ExpectExit(0)
			p.expectCredentials(t, "exported", want)

			env.WaitForPods(t, p.Namespace, "first", 1)
			visible := env.Kubectl(t, "-n", p.Namespace, "get", "trainjobs,jobsets,jobs,pods,configmaps,events", "-o", "yaml")
			if strings.Contains(visible, "hunter") {
				t.Errorf("a credential is outside of the Secrets:\n%s", visible)
			}

			env.Kubectl(t, "-n", p.Namespace, "delete", "trainjob", "first", "--cascade=foreground")
			harness.Eventually(t, harness.Timeout, func() string {
				if objects := p.objects(t); strings.Contains(objects, "/first") {
					return "expected the Secret to be deleted, got " + objects
				}

				return ""
			})
			p.run(t, storage+" -f "+exported+" --dry-run train.py").ExpectExit(1, "failed to read COPIED", "--env")
			p.run(t, storage+flags+"-f "+exported+" --dry-run train.py").ExpectExit(0)
		})
	}
}

func TestPluginRunCredentialsInCommand(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	token := "hf_" + strings.Repeat("hunter", 6)
	want := map[string]string{
		"FILE_TOKEN":          "hunter$0$1",
		"GH_PAT":              "hunter1",
		"DB_PW":               "hunter2",
		"SLACK":               "https://hooks.slack.com/services/T0/B0/hunter3",
		"DISCORD":             "https://discord.com/api/webhooks/1/hunter4",
		"TRAINJOB_ARGUMENT_1": token,
		"TRAINJOB_ARGUMENT_2": "k7&hunter5",
	}
	plugin.WriteFile(t, p.dir, "job.yaml",
		"{apiVersion: trainer.kubeflow.org/v1alpha1, kind: TrainJob, spec: {trainer: {env: [{name: FILE_TOKEN, value: hunter$0$$1}]}}}")
	flags := "--detach --name=first -f " + filepath.Join(p.dir, "job.yaml")
	for _, name := range []string{"GH_PAT", "DB_PW", "SLACK", "DISCORD"} {
		flags += " -e " + name + "=" + want[name]
	}

	const masked = "train.py --hub_token (masked) --db-password=(masked) --stop_token END\n"
	p.run(t, flags+" -- train.py --hub_token "+token+" --db-password=k7&hunter5 --stop_token END").ExpectExit(0, masked)
	p.Start(t, "status", "first").ExpectExit(0, masked)
	p.Start(t, "rerun", "first", "--name=copy").ExpectExit(0)
	p.expectCredentials(t, "first", want)
	p.expectCredentials(t, "copy", want)

	t.Log("An exported TrainJob passes on its environment variables, but not the credentials of its command.")
	plugin.WriteFile(t, p.dir, "job.yaml", env.Kubectl(t, "-n", p.Namespace, "get", "trainjob", "first", "-o", "yaml"))
	p.run(t, "--detach --name=exported -f "+filepath.Join(p.dir, "job.yaml")+" train.py").ExpectExit(0)
	maps.DeleteFunc(want, func(name, _ string) bool { return strings.HasPrefix(name, "TRAINJOB_") })
	p.expectCredentials(t, "exported", want)

	run := func(args ...string) *plugin.Command {
		return p.Start(t, append([]string{"run", "--dir", p.dir, "--workdir=None", "--nodes=2", "--detach"}, args...)...)
	}
	run("--name=shell", "--", "HF_TOKEN="+token+" torchrun train.py | tee log").ExpectExit(0)
	p.expectCredentials(t, "shell", map[string]string{"TRAINJOB_ARGUMENT_1": token})

	t.Log("A reference in a shell's command line would hide a tool from the controller.")
	run("--", "swift sft --hub_token "+token).ExpectExit(1, "has an access token", "-e HF_TOKEN")
	run("--dry-run", "--", "swift sft --hub_token abc").ExpectExit(0, "may have a credential")
	run("--name=tool", "--", "swift", "sft", "--hub_token", token).ExpectExit(0)
	node := env.WaitForPods(t, p.Namespace, "tool", 2)[0].Spec.Containers[0]
	if !slices.ContainsFunc(node.Env, func(variable corev1.EnvVar) bool { return variable.Name == "NNODES" }) {
		t.Errorf("the controller has not recognized the tool: got %v", node.Env)
	}

	env.WaitForPods(t, p.Namespace, "first", 1)
	env.WaitForPods(t, p.Namespace, "shell", 2)
	visible := env.Kubectl(t, "-n", p.Namespace, "get", "trainjobs,jobsets,jobs,pods,configmaps,events", "-o", "yaml")
	if strings.Contains(visible, "hunter") {
		t.Errorf("a credential is outside of the Secrets:\n%s", visible)
	}
}

// The test is not parallel, because it sets an environment variable.
func TestPluginRunRecognizesCredentialOfEnvironment(t *testing.T) {
	const key = "3f9a0c71d2e84b56a7c13f9a0c71d2e84b56a7c1"
	t.Setenv("WANDB_API_KEY", key)
	p := newProject(t)

	const masked = "train.py --use_wandb (masked) --checkpoint_key teacher\n"
	p.run(t, "--detach --name=a -e LOGGER=wandb,"+key+" -- train.py --use_wandb "+key+" --checkpoint_key teacher").ExpectExit(0, masked)
	p.Start(t, "status", "a").ExpectExit(0, masked)
	p.expectCredentials(t, "a", map[string]string{"LOGGER": "wandb," + key, "TRAINJOB_ARGUMENT_1": key})

	env.WaitForPods(t, p.Namespace, "a", 1)
	if visible := env.Kubectl(t, "-n", p.Namespace, "get", "trainjobs,jobsets,pods", "-o", "yaml"); strings.Contains(visible, key) {
		t.Errorf("the key is outside of the Secret:\n%s", visible)
	}
}

// The test is not parallel, because it sets environment variables.
func TestPluginRunCopiesSettingsOfController(t *testing.T) {
	t.Setenv("TRAINJOB_WORKER_HOOK", "Disabled")
	t.Setenv("KUBERNETES_CLUSTER_DOMAIN", "example.org")
	p := newProject(t)
	spec := harness.WithHeldPods(testbed.Runtime("torch-distributed"))
	spec.MLPolicy.NumNodes = nil
	spec.MLPolicy.Torch.ElasticPolicy = &trainer.ElasticPolicy{MinNodes: 1, MaxNodes: 2}
	env.NewNamedRuntime(t, p.Namespace, "elastic", spec)

	p.run(t, "--name=a --runtime=elastic -e TRAINJOB_WORKER_HOOK -e KUBERNETES_CLUSTER_DOMAIN train.py").WaitFor("Running\n")
	pods := env.Kubectl(t, "-n", p.Namespace, "get", "pods", "-o", "yaml")
	if !strings.Contains(pods, ".svc.example.org:") || strings.Contains(pods, "PYTHON_EXEC") {
		t.Errorf("expected pods with the domain and without the hook, got:\n%s", pods)
	}
}

// Simulated nodes cannot run commands, so each copy is interrupted once it starts its helper pod.
func TestPluginCopyWaitsForStoppingPods(t *testing.T) {
	t.Parallel()

	for name, tc := range map[string]struct{ run, stop, source string }{
		"after a suspension":         {run: "--workdir=data:a", stop: "suspend", source: "old:out"},
		"after a deletion":           {run: "--workdir=data:a", stop: "delete", source: "--workdir=data:a out"},
		"from the top of a claim":    {run: "--workdir=data:a", stop: "suspend", source: "--workdir=data:. a/out"},
		"from a volume":              {run: "--volume=data:/trainjob/code/out", stop: "suspend", source: "old:out"},
		"from a volume by its claim": {run: "--volume=data:/data", stop: "suspend", source: "--workdir=data:. out"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newProjectWithClaim(t)
			spec := harness.WithPodAnnotation(testbed.Runtime("torch-distributed"), "node", cluster.HoldAnnotation, cluster.HoldTerminating)
			env.NewNamedRuntime(t, p.Namespace, "slow", harness.WithPodAnnotation(spec, "node", cluster.RunForAnnotation, "24h"))
			copyFrom := func(source string) *plugin.Command {
				return p.Start(t, slices.Concat([]string{"cp"}, strings.Fields(source), []string{t.TempDir()})...)
			}

			p.run(t, tc.run+" --name=old --runtime=slow --grace-period=1h train.py").WaitFor("Running\n")
			if tc.stop == "delete" {
				env.Kubectl(t, "-n", p.Namespace, "delete", "trainjob", "old")
			} else {
				p.Start(t, "suspend", "old").ExpectExit(0)
			}

			command := copyFrom(tc.source).WaitFor("Waiting up to", "for 1 terminating pod")
			if strings.HasPrefix(tc.run, "--workdir") {
				copyFrom("--workdir=data:. elsewhere").WaitFor("Starting pod").Interrupt()
			}
			if output := command.Output(); strings.Contains(output, "Starting pod") {
				t.Fatalf("the copy started while the pod was terminating:\n%s", output)
			}

			env.ReleasePods(t, p.Namespace, "old", "")
			command.WaitFor("Starting pod").Interrupt()
		})
	}
}
