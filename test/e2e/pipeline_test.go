//go:build linux

package e2e

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// objectStore rejects the first download, never finishes the first upload, and rejects the next four.
const objectStore = `
import http.server, importlib.util, itertools, os, socket, time

dataset = os.path.dirname(importlib.util.find_spec("sklearn").origin) + "/datasets/data/digits.csv.gz"
downloads, uploads = itertools.count(1), itertools.count(1)

class Store(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if next(downloads) == 1:
            return self.send_error(429)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(open(dataset, "rb").read())

    def do_PUT(self):
        model, number = self.rfile.read(int(self.headers["Content-Length"])), next(uploads)
        if number == 1:
            print("the upload hangs", flush=True)
            time.sleep(3600)
        if number <= 5:
            return self.send_error(503)
        with open("/shared/uploaded.pt", "wb") as stored:
            stored.write(model)
        self.send_response(200)
        self.end_headers()

if socket.has_dualstack_ipv6():
    http.server.ThreadingHTTPServer.address_family = socket.AF_INET6
server = http.server.ThreadingHTTPServer(("", 8000), Store)
print("the store is ready", flush=True)
server.serve_forever()
`

// TestPipeline runs the example that downloads, trains and uploads, with a failure in each of the three.
func TestPipeline(t *testing.T) {
	skipIfRecoveryTestsDisabled(t)
	t.Parallel()

	job, spec := testbed.PipelineExample()
	r := &recovery{training: newTrainingWithSpec(t, "the example in artifacts/examples/pipeline", job.Spec.Trainer, spec)}
	plugin := r.pluginForEditor()
	workspace := r.provideVolume("workspace", spec.Template.Spec.VolumeClaimPolicies[0].Templates[0].Spec)
	store := r.startObjectStore()
	runtime := r.withoutHostPaths(trainer.StepDatasetInitializer)

	r.replaceInScript("    for batch in", `    if os.environ["TRAINJOB_ATTEMPT"] == "1" and rank == 1 and epoch == 4: `+raiseKeyError+"\n    for batch in")
	created := env.NewTrainJob(t, r.namespace, r.job, builders.Trainer(*r.trainer), runtime, func(created *trainer.TrainJob) {
		created.Spec.Initializer = job.Spec.Initializer
		created.Spec.Initializer.Dataset.StorageURI = new(store)
	})
	defer r.logStatusChanges(created, created.CreationTimestamp.Time)()

	r.waitFor("the download's error in the status", func() bool { return strings.Contains(r.getJob().Status.Message, "HTTP Error 429") })
	r.waitForLine("the upload hangs")
	r.evictPod(&env.ListActivePods(t, r.namespace, r.job, "upload")[0])
	r.expectComplete(2)

	// The crash and the upload that gave up have each used a retry.
	r.checkRestarts(2)
	r.checkResumed()
	if runs := r.runs(); len(runs) != 2 {
		t.Errorf("got %d training runs, want the one that crashed and one more", len(runs))
	}
	if rjobs := env.GetJobSet(t, r.namespace, r.job).Spec.ReplicatedJobs; len(rjobs) != 1 || rjobs[0].Name != "upload" {
		t.Errorf("got %d replicated jobs in the last attempt, want only the upload", len(rjobs))
	}
	downloads := slices.DeleteFunc(slices.Clone(r.logs.Lines()), func(line testbed.LogLine) bool { return !strings.Contains(line.Text, `"GET `) })
	if len(downloads) != 2 {
		t.Errorf("got the requests %v, want the rejected download and one more", downloads)
	}

	trained, err := os.ReadFile(filepath.Join(workspace, "model.pt"))
	harness.Must(t, err)
	if uploaded, err := os.ReadFile(filepath.Join(r.dir(), "uploaded.pt")); !bytes.Equal(uploaded, trained) {
		t.Errorf("the store does not have the trained model (error: %v)", err)
	}

	expectMatches(t, plugin("status", r.job), "KeyError", "HTTP Error 503")
	expectMatches(t, plugin("logs", r.job), "Uploaded /workspace/model.pt")
	expectMatches(t, plugin("logs", r.job, "--attempt", "2", "--index", "0"), "epoch 30/30")
}

// withoutHostPaths selects a copy of the scenario's runtime in which a replicated job mounts the test's directories through claims.
// The example has no hostPath volumes, which would make a finished step run again.
func (r *recovery) withoutHostPaths(replicatedJob string) builders.TrainJobOption {
	t := r.t
	t.Helper()
	runtime, err := env.Trainer.TrainerV1alpha1().TrainingRuntimes(r.namespace).Get(t.Context(), harness.RuntimeName, metav1.GetOptions{})
	harness.Must(t, err)

	volumes := trainjob.FindReplicatedJob(&runtime.Spec.Template.Spec, replicatedJob).Template.Spec.Template.Spec.Volumes
	for i, volume := range volumes {
		harness.Must(t, testbed.CreateHostClaim(t.Context(), env, r.namespace, volume.Name, volume.HostPath.Path))
		volumes[i].VolumeSource = corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: volume.Name}}
	}
	env.NewNamedRuntime(t, r.namespace, "pipeline", runtime.Spec)

	return builders.Runtime(trainer.TrainingRuntimeKind, "pipeline")
}

// startObjectStore runs objectStore in a pod, and returns its URL. It also creates the Secret that the upload reads.
func (r *recovery) startObjectStore() string {
	t := r.t
	t.Helper()

	_, spec := testbed.PipelineExample()
	testbed.MountShared(&spec, r.dir())
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "store"}, Spec: *firstPod(&spec)}
	pod.Spec.TerminationGracePeriodSeconds = new(int64(0))
	container := &pod.Spec.Containers[0]
	container.Command = []string{"python3", "-c", objectStore}
	container.VolumeMounts = slices.DeleteFunc(container.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == "workspace" })

	pods := env.Core.CoreV1().Pods(r.namespace)
	_, err := pods.Create(t.Context(), pod, metav1.CreateOptions{})
	harness.Must(t, err)
	harness.Eventually(t, defaultTimeout, func() string {
		pod, err = pods.Get(t.Context(), "store", metav1.GetOptions{})
		harness.Must(t, err)
		if pod.Status.PodIP == "" || !slices.ContainsFunc(r.logs.Lines(), func(line testbed.LogLine) bool { return line.Text == "the store is ready" }) {
			return "the object store is not ready"
		}
		return ""
	})

	url := "http://" + net.JoinHostPort(pod.Status.PodIP, "8000") + "/object"
	env.Kubectl(t, "-n", r.namespace, "create", "secret", "generic", "pipeline-upload", "--from-literal=url="+url)

	return url
}
