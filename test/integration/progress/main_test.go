// Package progress tests progress reporting. The controller injects the server's URL and credentials
// into pods, and simulated training code reports progress using only the injected values. The real Job controller
// creates the pods; the tests simulate the JobSet controller.
//
// The tests in server_test.go run a progress server in the test process, so that they can set its clock and read its caches.
package progress

import (
	"context"
	"fmt"
	"os"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

var env harness.Env

func TestMain(m *testing.M) {
	os.Exit(harness.MainWithSetup(m, cluster.WithoutJobSetController(), &env, setUp))
}

func setUp(ctx context.Context) error {
	webhook, err := harness.FreeAddress()
	if err != nil {
		return err
	}
	if err := env.RegisterWebhooks(ctx, webhook); err != nil {
		return err
	}
	if env.Flags, err = controllerFlags(webhook); err != nil {
		return err
	}
	if err := env.StartController(ctx); err != nil {
		return err
	}
	return env.WaitForWebhooks(ctx)
}

// controllerFlags returns flags that bind the webhook server to the given address and the progress server to a free port.
func controllerFlags(webhook string) ([]string, error) {
	address, err := harness.FreeAddress()
	return append(harness.WebhookFlags(webhook),
		"--progress-server", "--progress-bind-address="+address, "--progress-url=https://"+address, "--progress-interval=1s"), err
}

// serviceAccountName is the pods' service account. The test control plane does not assign a default one.
const serviceAccountName = "trainer"

// newNamespace creates a namespace with a runtime and the service account of its pods.
func newNamespace(t *testing.T) string {
	t.Helper()
	namespace := env.Namespace(t)
	sa := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: serviceAccountName}}
	if _, err := env.Core.CoreV1().ServiceAccounts(namespace).Create(t.Context(), sa, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	spec := builders.TorchSpec()
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.ServiceAccountName = serviceAccountName
	env.NewRuntime(t, namespace, spec)
	return namespace
}

// startJobs creates TrainJobs in a new namespace. It returns the namespace and the pods of each TrainJob.
func startJobs(t *testing.T, names ...string) (namespace string, pods map[string][]corev1.Pod) {
	t.Helper()
	namespace, pods = newNamespace(t), map[string][]corev1.Pod{}
	for _, name := range names {
		js := env.WaitForJobSet(t, env.NewTrainJob(t, namespace, name), false)
		createChildJob(t, js)
		harness.Eventually(t, harness.Timeout, func() string {
			if pods[name] = env.ListPods(t, namespace, name, ""); len(pods[name]) != 2 {
				return fmt.Sprintf("TrainJob %s has %d pods, want 2", name, len(pods[name]))
			}
			return ""
		})
	}
	return namespace, pods
}

// createChildJob creates the trainer Job of a JobSet, as the JobSet controller would.
func createChildJob(t *testing.T, js *jobset.JobSet) {
	t.Helper()
	rjob := js.Spec.ReplicatedJobs[0]
	job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{
		Name:            js.Name + "-" + rjob.Name + "-0",
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(js, jobset.GroupVersion.WithKind("JobSet"))},
	}, Spec: rjob.Template.Spec}
	job.Spec.CompletionMode = new(batchv1.IndexedCompletion)
	job.Spec.Template.Labels = map[string]string{
		jobset.JobSetNameKey:        js.Name,
		jobset.JobSetUIDKey:         string(js.UID),
		jobset.ReplicatedJobNameKey: rjob.Name,
	}
	job.Spec.Template.Spec.RestartPolicy = corev1.RestartPolicyNever
	if _, err := env.Core.BatchV1().Jobs(js.Namespace).Create(t.Context(), job, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
}

// reporter is a harness.Reporter that fails the test if it gets no response.
type reporter struct{ harness.Reporter }

func newReporter(t *testing.T, pod *corev1.Pod) reporter {
	t.Helper()
	return reporter{env.NewReporter(t, pod)}
}

func (r reporter) post(t *testing.T, body string) (int, string) {
	t.Helper()
	code, response, err := r.Post(t.Context(), body)
	if err != nil {
		t.Fatal(err)
	}
	return code, response
}

// createPodOwner creates a Job that never creates or deletes pods, and returns the owner references for a pod.
func createPodOwner(t *testing.T, namespace string) []metav1.OwnerReference {
	t.Helper()
	owner, err := env.Core.BatchV1().Jobs(namespace).Create(t.Context(), &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{Name: "owner"},
		Spec:       batchv1.JobSpec{ManagedBy: new("example.com/nobody"), Template: corev1.PodTemplateSpec{Spec: podSpec()}},
	}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return []metav1.OwnerReference{*metav1.NewControllerRef(owner, batchv1.SchemeGroupVersion.WithKind("Job"))}
}
