package migration

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// almostOne is a number that Kubernetes 1.34 accepts as an integer, although Go does not.
const almostOne = "1.0000000001"

// undecodableObjects returns a TrainJob and a runtime that cannot be decoded.
func undecodableObjects(namespace string) string {
	return fmt.Sprintf(`apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata: {name: new, namespace: %[1]s, finalizers: [example.com/hold]}
spec: {runtimeRef: {name: %[3]s, kind: TrainingRuntime}, backoffLimit: %[2]s}
---
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainingRuntime
metadata: {name: broken, namespace: %[1]s}
spec:
  runPolicy: {backoffLimit: %[2]s}
  template: {spec: {replicatedJobs: [{name: node, template: {spec: {template: {spec: {containers: [{name: node, image: a}]}}}}}]}}
`, namespace, almostOne, harness.RuntimeName)
}

// TestUndecodableObjects stores objects while the webhooks are disabled, and repairs them while they are enabled. It is not
// parallel, because its controller watches all namespaces.
func TestUndecodableObjects(t *testing.T) {
	namespace, neighbor := env.Namespace(t), env.Namespace(t)
	shell := env.NewShell(t)
	shell.AddPlugin(t)
	shell.Write(t, "bad.yaml", undecodableObjects(namespace))
	if out, err := shell.Try(t, "kubectl create --dry-run=server -f bad.yaml"); err != nil && strings.Contains(out, "is invalid") {
		t.Skipf("this version of Kubernetes rejects the number: %s", out)
	}

	patch := func(object, patch string) {
		env.Kubectl(t, "patch", object, "-n", namespace, "--type=merge", "-p", patch)
	}
	runNeighbor := func(name string) {
		env.NewTrainJob(t, neighbor, name)
		env.WaitForState(t, neighbor, name, trainer.TrainJobComplete, "", harness.Timeout)
	}

	harness.Must(t, env.StartController(t.Context()))
	t.Cleanup(func() { harness.Must(t, env.StopController()) })
	database := filepath.Join(t.TempDir(), "history.db")
	server := startHistoryServer(t, database)

	env.NewRuntime(t, neighbor, builders.TorchSpec())
	env.NewRuntime(t, namespace, harness.WithBackoffLimit(harness.WithHeldPods(builders.TorchSpec()), 1))
	for _, name := range []string{"repaired", "deleted"} {
		env.NewTrainJob(t, namespace, name)
		env.WaitForState(t, namespace, name, trainer.TrainJobRunning, "", harness.Timeout)
		server.waitForState(t, namespace, name, "Running")
	}
	pods := podUIDs(waitForPods(t, namespace, "repaired", 2))

	t.Log("The objects arrive through watches.")
	patch("trainjob/repaired", `{"spec":{"suspend":true,"backoffLimit":`+almostOne+`}}`)
	patch("trainjob/deleted", `{"spec":{"backoffLimit":`+almostOne+`}}`)
	shell.Run(t, "kubectl create -f bad.yaml")
	runNeighbor("watched")
	server.waitForState(t, neighbor, "watched", "Complete")
	expectReported(t, namespace, "TrainJob/deleted", "TrainJob/new", "TrainJob/repaired", "TrainingRuntime/broken")

	waiting := env.NewTrainJob(t, namespace, "waiting", func(job *trainer.TrainJob) { job.Spec.RuntimeRef.Name = "broken" })
	status := env.WaitForState(t, namespace, "waiting", trainer.TrainJobPending, trainer.ReasonRuntimeInvalid, harness.Timeout).Status
	expectInOutput(t, status.Message, "TrainingRuntime "+namespace+"/broken cannot be decoded", "runPolicy.backoffLimit")

	expectInOutput(t, shell.Run(t, "kubectl-trainjob __complete status -n "+namespace+" ''"), "repaired", "waiting")
	out, _ := shell.Try(t, "kubectl trainjob status repaired -n "+namespace)
	expectInOutput(t, out, "TrainJob "+namespace+"/repaired cannot be decoded")

	t.Log("After a restart, they are in the first list.")
	harness.Must(t, env.StopController())
	harness.Must(t, server.Stop())
	env.Kubectl(t, "apply", "-k", harness.ArtifactPath("webhook"))
	startWithWebhooks(t)
	server = startHistoryServer(t, database)
	runNeighbor("listed")
	server.waitForState(t, neighbor, "listed", "Complete")
	server.waitForState(t, namespace, "repaired", "Running")
	expectReported(t, namespace, "TrainJob/deleted", "TrainJob/new", "TrainJob/repaired", "TrainingRuntime/broken")

	if got := podUIDs(getPodsByName(t, namespace, "repaired")); !slices.Equal(got, pods) {
		t.Errorf("got pods %v, want %v: the controller must not act on a part of the spec", got, pods)
	}
	for _, name := range []string{"new", "waiting"} {
		if env.GetSnapshot(t, namespace, name) != nil {
			t.Errorf("TrainJob %s has a snapshot", name)
		}
	}

	t.Log("They are repaired or deleted.")
	patch("trainjob/repaired", `{"spec":{"backoffLimit":1}}`)
	env.WaitForState(t, namespace, "repaired", trainer.TrainJobSuspended, "", harness.Timeout)
	server.waitForState(t, namespace, "repaired", "Suspended")

	patch("trainjob/new", `{"metadata":{"finalizers":null},"spec":{"backoffLimit":null}}`)
	env.WaitForState(t, namespace, "new", trainer.TrainJobRunning, "", harness.Timeout)

	patch("trainingruntime/broken", `{"spec":{"runPolicy":null}}`)
	env.WaitForSnapshot(t, waiting)

	env.DeleteTrainJob(t, namespace, "deleted")
	server.waitForState(t, namespace, "deleted", "Unknown") // The server could not read its last status.
	expectReported(t, namespace)
}

// TestUnlistableBuiltInObjects stores objects that break JSON lists of every built-in kind that tenants can write. The controller
// and the history server must be unaffected, because they use Protobuf for these kinds. It is not parallel, because
// the objects also break kubectl.
func TestUnlistableBuiltInObjects(t *testing.T) {
	namespace, neighbor := env.CreateNamespace(t), env.Namespace(t)
	defer env.Kubectl(t, "delete", "configmaps/nested", "pods/nested", "jobs/nested", "events/nested", "-n", namespace, "--wait=false")

	nested := func(apiVersion string) metav1.ObjectMeta {
		return metav1.ObjectMeta{
			Name:          "nested",
			Labels:        map[string]string{trainer.LabelTrainJobName: "a", jobset.JobSetNameKey: "a"},
			ManagedFields: []metav1.ManagedFieldsEntry{harness.NestedManagedFields(apiVersion, harness.UnlistableDepth)},
		}
	}
	podSpec := corev1.PodSpec{SchedulerName: "none", RestartPolicy: corev1.RestartPolicyNever, Containers: []corev1.Container{{Name: "a", Image: "a"}}}
	ctx, core, opts := t.Context(), env.Core.CoreV1(), metav1.CreateOptions{}

	_, err := core.ConfigMaps(namespace).Create(ctx, &corev1.ConfigMap{ObjectMeta: nested("v1")}, opts)
	harness.Must(t, err)
	_, err = env.Core.BatchV1().Jobs(namespace).Create(ctx, &batchv1.Job{
		ObjectMeta: nested("batch/v1"),
		Spec:       batchv1.JobSpec{Suspend: new(true), Template: corev1.PodTemplateSpec{Spec: podSpec}},
	}, opts)
	harness.Must(t, err)
	_, err = core.Events(namespace).Create(ctx, &corev1.Event{
		ObjectMeta:     nested("v1"),
		InvolvedObject: corev1.ObjectReference{Kind: "Pod", Namespace: namespace, Name: "nested"},
		Type:           corev1.EventTypeWarning,
		Reason:         "FailedMount",
	}, opts)
	harness.Must(t, err)

	// JobSet's webhook rejects such a pod, but is not called for an update.
	pod, err := core.Pods(namespace).Create(ctx, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "nested"}, Spec: podSpec}, opts)
	harness.Must(t, err)
	pod.ObjectMeta = nested("v1")
	_, err = core.Pods(namespace).Update(ctx, pod, metav1.UpdateOptions{})
	harness.Must(t, err)

	for _, resource := range []string{"configmaps", "pods", "jobs", "events"} {
		out, _ := env.TryKubectl(ctx, "get", resource, "-n", namespace)
		expectInOutput(t, out, "exceeded max depth")
	}

	harness.Must(t, env.StartController(ctx))
	t.Cleanup(func() { harness.Must(t, env.StopController()) })
	server := startHistoryServer(t, filepath.Join(t.TempDir(), "history.db"))
	env.NewRuntime(t, neighbor, builders.TorchSpec())
	env.NewTrainJob(t, neighbor, "a")
	server.waitForState(t, neighbor, "a", "Complete")
}

// expectReported waits until the metric names exactly the given objects of a namespace, as KIND/NAME. It also checks that
// the log and an Event name each of them.
func expectReported(t *testing.T, namespace string, objects ...string) {
	t.Helper()
	harness.Eventually(t, harness.Timeout, func() string {
		named := sets.New[string]()
		for _, series := range env.Controller.Metrics(t)["trainjob_controller_undecodable_objects"] {
			if string(series.Metric["trainjob_namespace"]) == namespace {
				named.Insert(fmt.Sprintf("%s/%s", series.Metric["kind"], series.Metric["name"]))
			}
		}
		if !named.Equal(sets.New(objects...)) {
			return fmt.Sprintf("the metric names %v, want %v", sets.List(named), objects)
		}

		log, err := os.ReadFile(env.LogFile())
		harness.Must(t, err)
		events := env.Kubectl(t, "get", "events", "-n", namespace, "--field-selector=type=Warning,reason=Undecodable")
		for _, object := range objects {
			kind, name, _ := strings.Cut(object, "/")
			want := fmt.Sprintf("%s %s/%s cannot be decoded", kind, namespace, name)
			if !strings.Contains(string(log), want) || !strings.Contains(events, want) {
				return fmt.Sprintf("the log or the events do not contain %q. Events:\n%s", want, events)
			}
		}
		return ""
	})
}

// historyServer is a history server without authentication.
type historyServer struct {
	*harness.Controller
	address string
}

func startHistoryServer(t *testing.T, database string) historyServer {
	t.Helper()
	binary, err := harness.BuildBinary(t.Context(), "./cmd/trainjob-history", harness.RaceEnabled)
	harness.Must(t, err)
	address, err := harness.FreeAddress()
	harness.Must(t, err)

	process, err := harness.LaunchController(binary, env.Cluster.Kubeconfig(), database+".log",
		"--database="+database, "--web-bind-address="+address, "--write-interval=50ms")
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, process.Stop()) })
	harness.Must(t, process.WaitForReady(t.Context()))

	return historyServer{Controller: process, address: address}
}

func (s historyServer) waitForState(t *testing.T, namespace, name, state string) {
	t.Helper()
	harness.Eventually(t, harness.Timeout, func() string {
		body, err := harness.Get(t.Context(), "http://"+s.address+"/api/v1/namespaces/"+namespace+"/jobs/"+name)
		if err != nil {
			return err.Error()
		}

		var record history.Record
		harness.Must(t, json.Unmarshal([]byte(body), &record))
		if got := string(record.Summary.State); got != state {
			return fmt.Sprintf("the history server has TrainJob %s in state %q, want %q", name, got, state)
		}
		return ""
	})
}
