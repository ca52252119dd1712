package upgrade

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"flag"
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

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/frozen"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
	"github.com/trainjob/controller/test/util/podstatus"
	"github.com/trainjob/controller/test/util/postgres"
)

var (
	record   = flag.String("record", "", "name of a new recording in test/frozen/testdata: the commit of -binaries")
	binaries = flag.String("binaries", "", "absolute path of the directory with the binaries that -record runs")
)

// trainScript resumes from its checkpoint, and changes an uploaded file.
const trainScript = `import pathlib

checkpoint = pathlib.Path("checkpoint")
step = int(checkpoint.read_text()) + 100 if checkpoint.exists() else 100
checkpoint.write_text(str(step))
pathlib.Path("config.txt").write_text("changed by the program")
pathlib.Path("metrics.json").write_text('{"loss": %g, "grad_norm": NaN}' % (1 / step))
print("step", step)
`

// TestRecord creates a recording. It never replaces one.
func TestRecord(t *testing.T) {
	if *record == "" {
		t.Skip("pass -record and -binaries to create a recording")
	}
	recording := frozen.Recording(*record)
	if _, err := os.Stat(recording.Dir()); err == nil {
		t.Fatalf("%s exists, and a recording is immutable: record another commit", recording.Dir())
	}

	server, err := postgres.Start(t.Context(), harness.SourceDir())
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, server.Stop()) })
	postgresURL, err := server.CreateDatabase(t.Context(), "history")
	harness.Must(t, err)
	sqlitePath := filepath.Join(t.TempDir(), "history.db")

	startController(t, filepath.Join(*binaries, "trainjob-controller"))
	sqliteHistory, postgresHistory := startHistory(t, sqlitePath), startHistory(t, postgresURL)
	namespace := "frozen-" + *record
	createTrainJobs(t, namespace)

	// A TrainJob completes, and its TTL deletes it, while the history servers are down.
	env.NewTrainJob(t, namespace, "vanished", builders.TTL(0))
	env.WaitForAttempt(t, namespace, "vanished", 1)
	time.Sleep(15 * time.Second)
	sqliteHistory.stop(t)
	postgresHistory.stop(t)
	time.Sleep(5 * time.Second)
	env.ReleasePods(t, namespace, "vanished", "")
	env.WaitForDeleted(t, namespace, "vanished")
	sqliteHistory, postgresHistory = startHistory(t, sqlitePath), startHistory(t, postgresURL)

	// Let the controllers finish their last writes, and the history servers store them.
	time.Sleep(15 * time.Second)
	objects := env.Kubectl(t, "-n", namespace, "get", "-o=json", "--show-managed-fields", "namespace/"+namespace, "serviceaccount/trainer")
	dependents := env.Kubectl(t, "-n", namespace, "get", "-o=json", "--show-managed-fields",
		"persistentvolumes,persistentvolumeclaims,trainingruntimes,trainjobs,configmaps,secrets,jobsets,services,jobs,pods")

	files := map[string][]byte{
		frozen.ObjectsFile:         joinLists(t, objects, dependents),
		frozen.WorkdirFile:         runLauncher(t, namespace, "restarted"),
		frozen.SQLiteRecordsFile:   sqliteHistory.stop(t),
		frozen.PostgresRecordsFile: postgresHistory.stop(t),
	}
	files[frozen.SQLiteFile], err = os.ReadFile(sqlitePath)
	harness.Must(t, err)
	files[frozen.PostgresFile], err = server.Dump(t.Context(), postgresURL)
	harness.Must(t, err)

	writeRecording(t, recording, files)
}

// createTrainJobs brings a TrainJob into each state, and names it after that state.
func createTrainJobs(t *testing.T, namespace string) {
	env.Kubectl(t, "create", "namespace", namespace)
	env.Kubectl(t, "-n", namespace, "create", "serviceaccount", "trainer")
	spec := harness.WithHeldPods(testbed.Runtime("torch-distributed"))
	spec.MLPolicy.NumNodes = new(int32(2))
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.ServiceAccountName = "trainer"
	env.NewRuntime(t, namespace, spec)

	submitProject(t, namespace, "restarted")
	for _, name := range []string{"running", "suspended", "complete", "failed", "deleted"} {
		env.NewTrainJob(t, namespace, name, func(job *trainer.TrainJob) {
			job.Labels = map[string]string{"team": "vision"}
			job.Spec.Trainer = &trainer.Trainer{
				Command:          []string{"torchrun", "train.py", "--lr=3e-4"},
				ResourcesPerNode: &corev1.ResourceRequirements{Limits: corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("1")}},
			}
			switch name {
			case "failed":
				job.Spec.BackoffLimit = new(int32(0))
			case "deleted":
				builders.TTL(0)(job)
			}
		})
		env.WaitForAttempt(t, namespace, name, 1)
	}

	reportProgress(t, namespace, "running")
	reportProgress(t, namespace, "complete")
	env.PatchTrainJob(t, namespace, "suspended", harness.SuspendPatch)
	env.WaitForAttempt(t, namespace, "restarted", 1)
	crashPod(t, namespace, "restarted")
	crashPod(t, namespace, "failed")
	succeedWithResult(t, namespace, "complete")
	env.ReleasePods(t, namespace, "deleted", "")

	env.WaitForState(t, namespace, "suspended", trainer.TrainJobSuspended, "", harness.Timeout)
	env.WaitForAttempt(t, namespace, "restarted", 2)
	env.WaitForState(t, namespace, "failed", trainer.TrainJobFailed, "", harness.Timeout)
	env.WaitForState(t, namespace, "complete", trainer.TrainJobComplete, "", harness.Timeout)
	env.WaitForDeleted(t, namespace, "deleted")
}

// submitProject creates a TrainJob with kubectl trainjob run.
func submitProject(t *testing.T, namespace, name string) {
	env.ProvisionVolumes(t)
	_, err := env.Core.CoreV1().PersistentVolumeClaims(namespace).Create(t.Context(), &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Name: "results"},
		Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany},
			Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}},
		},
	}, metav1.CreateOptions{})
	harness.Must(t, err)
	env.WaitForField(t, namespace, "persistentvolumeclaim/results", "{.status.phase}", "Bound")

	dir := t.TempDir()
	plugin.WriteFile(t, dir, "train.py", trainScript)
	plugin.WriteFile(t, dir, "config.txt", "uploaded")
	plugin.WriteFile(t, dir, "lib/unused.py", "pass")

	// The TrainJob records the command line, so it must not have a path.
	cmd := exec.CommandContext(t.Context(), filepath.Join(*binaries, "kubectl-trainjob"), "run", "-n", namespace, "--name", name,
		"--runtime", harness.RuntimeName, "--workdir=results:gpt", "--retries=3", "--ttl=never", "--detach",
		"--label=sweep=lr", "--env=LR=0.3", "--", "python3", "train.py")
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "KUBECONFIG="+env.Cluster.Kubeconfig())
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("kubectl trainjob run failed: %v\n%s", err, out)
	}
}

func reportProgress(t *testing.T, namespace, name string) {
	reporter := env.NewReporter(t, &env.WaitForPods(t, namespace, name, 2)[0])
	for _, percent := range []int{20, 40} {
		_, _, err := reporter.Post(t.Context(), fmt.Sprintf(
			`{"trainerStatus": {"progressPercentage": %d, "metrics": [{"name": "loss", "value": "0.%d"}], "lastUpdatedTime": %q}}`,
			percent, 99-percent, time.Now().UTC().Format(time.RFC3339)))
		harness.Must(t, err)
		env.WaitForField(t, namespace, "trainjob/"+name, "{.status.trainerStatus.progressPercentage}", fmt.Sprint(percent))
		time.Sleep(2 * time.Second) // The history keeps one report per second.
	}
}

// succeedWithResult ends the pods of a TrainJob with a termination message, which a simulated node does not write.
func succeedWithResult(t *testing.T, namespace, name string) {
	for _, pod := range env.WaitForPods(t, namespace, name, 2) {
		podstatus.Exit(&pod, trainer.ContainerNode, corev1.ContainerStateTerminated{Message: "trainjob-metrics/v1\n" + `{"f1": 0.9}`}, metav1.Now())
		podstatus.Finish(&pod, metav1.Now())
		pod.ResourceVersion = ""
		_, err := env.Core.CoreV1().Pods(namespace).UpdateStatus(t.Context(), &pod, metav1.UpdateOptions{})
		harness.Must(t, err)
	}
	env.WaitForField(t, namespace, "trainjob/"+name, `{.status.trainerStatus.metrics[?(@.source=="Result")].name}`, "f1")
}

// runLauncher runs two attempts of a TrainJob's command with the launcher in its Secret, because a
// simulated node runs nothing. It returns the content of the claim as a tar archive.
func runLauncher(t *testing.T, namespace, name string) []byte {
	secrets, err := env.Core.CoreV1().Secrets(namespace).List(t.Context(), metav1.ListOptions{})
	harness.Must(t, err)
	root := t.TempDir()
	for file, data := range secrets.Items[0].Data {
		plugin.WriteFile(t, root, "archive/"+file, string(data))
	}

	spec := env.TrainJob(t, namespace, name).Spec.Trainer
	command := slices.Concat(spec.Command, spec.Args)
	command[1] = strings.Replace(command[1], launch.RootDir, root, 1)
	run := func(command []string, wantCode int, variables ...string) {
		cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
		plugin.WriteFile(t, root, "message", "")
		cmd.Env = slices.Concat(os.Environ(), variables, []string{"TRAINJOB_TERMINATION_LOG=" + filepath.Join(root, "message")})
		if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != wantCode {
			t.Fatalf("got error %v from the launcher, want exit code %d:\n%s", err, wantCode, out)
		}
	}
	run(command, 0, "TRAINJOB_ATTEMPT=1")

	// Pod 1 fails, which leaves its marker.
	fail := "until ls trainjob-logs/*/*-unfinished; do sleep 0.1; done; exit 1"
	run(slices.Concat(command[:len(spec.Command)], []string{"sh", "-c", fail}), 1, "TRAINJOB_ATTEMPT=1", "JOB_COMPLETION_INDEX=1")
	run(command, 0, "TRAINJOB_ATTEMPT=2")

	archive, err := exec.CommandContext(t.Context(), "tar", "--owner=0", "--group=0", "--numeric-owner", "-C", root, "-c", "workdir").Output()
	harness.Must(t, err)

	return archive
}

type historyServer struct {
	process *harness.Controller
	url     string
}

func startHistory(t *testing.T, database string) historyServer {
	address, err := harness.FreeAddress()
	harness.Must(t, err)
	process, err := harness.LaunchController(filepath.Join(*binaries, "trainjob-history"), env.Cluster.Kubeconfig(),
		filepath.Join(t.TempDir(), "log"), "--database="+database, "--web-bind-address="+address, "--log-lines=100")
	harness.Must(t, err)
	t.Cleanup(func() { process.Kill() })
	harness.Must(t, process.WaitForReady(t.Context()))

	return historyServer{process: process, url: "http://" + address}
}

// stop stops the server, and returns all records as its API has served them, in the order of its list.
func (s historyServer) stop(t *testing.T) []byte {
	body, err := harness.Get(t.Context(), s.url+"/api/v1/jobs")
	harness.Must(t, err)
	var page history.Page
	harness.Must(t, json.Unmarshal([]byte(body), &page))

	var records []json.RawMessage
	for _, job := range page.Jobs {
		body, err := harness.Get(t.Context(), s.url+"/api/v1/jobs/"+string(job.UID))
		harness.Must(t, err)
		records = append(records, json.RawMessage(body))
	}
	harness.Must(t, s.process.Stop())

	data, err := json.MarshalIndent(records, "", " ")
	harness.Must(t, err)

	return data
}

// joinLists returns one list with the items of kubectl's JSON lists.
func joinLists(t *testing.T, lists ...string) []byte {
	var items []json.RawMessage
	for _, text := range lists {
		var list struct{ Items []json.RawMessage }
		harness.Must(t, json.Unmarshal([]byte(text), &list))
		items = append(items, list.Items...)
	}

	data, err := json.MarshalIndent(map[string]any{"apiVersion": "v1", "kind": "List", "items": items}, "", " ")
	harness.Must(t, err)

	return data
}

// writeRecording compresses and writes the files, unless one has a path of this machine, a key or a token.
func writeRecording(t *testing.T, recording frozen.Recording, files map[string][]byte) {
	for name, data := range files {
		for _, private := range []string{filepath.Dir(t.TempDir()), env.Cluster.Dir(), harness.SourceDir(), *binaries, "PRIVATE KEY", "eyJhbGci"} {
			if bytes.Contains(data, []byte(private)) {
				t.Fatalf("%s contains %q", name, private)
			}
		}
	}

	harness.Must(t, os.Mkdir(recording.Dir(), 0o755))
	for name, data := range files {
		var compressed bytes.Buffer
		writer := gzip.NewWriter(&compressed)
		_, err := writer.Write(data)
		harness.Must(t, err)
		harness.Must(t, writer.Close())
		harness.Must(t, os.WriteFile(filepath.Join(recording.Dir(), name+".gz"), compressed.Bytes(), 0o644))
	}
}
