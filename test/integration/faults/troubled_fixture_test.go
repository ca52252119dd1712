package faults

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/podstatus"
)

const (
	jobName = "a"
	// torchRuntime and mpiRuntime are in artifacts/runtimes.
	torchRuntime = "torch-distributed"
	mpiRuntime   = "deepspeed-distributed"
	// denialMessage is the message of the policy that deny creates.
	denialMessage = "not during the audit"
)

var dryRun = []string{metav1.DryRunAll}

// controlPlane describes a cluster with the real Job and JobSet controllers, in which the
// controller serves webhooks and progress reports.
type controlPlane struct {
	name              string
	managerFlags      []string
	withoutController bool
}

// startOnDemand returns a function that starts the control plane for the first row that needs it.
// The control plane stops when the parent test ends.
func (p *controlPlane) startOnDemand(parent *testing.T) func(*testing.T) *harness.Env {
	start := sync.OnceValues(func() (*harness.Env, error) {
		options := cluster.FullStack()
		options.ServiceAccountAdmission = true
		options.ControllerManagerFlags = p.managerFlags
		options.Environment = []string{"GOGC=300", "GOMAXPROCS=1"}
		e, err := harness.Start(context.Background(), options)
		if err != nil {
			return nil, err
		}
		parent.Cleanup(func() {
			harness.ExpectNoCrashes(parent, e.LogFile())
			harness.Must(parent, e.Stop())
		})
		if p.withoutController {
			return e, nil
		}

		return e, startFullController(parent.Context(), e)
	})

	return func(t *testing.T) *harness.Env {
		e, err := start()
		harness.Must(t, err)
		return e
	}
}

func startFullController(ctx context.Context, e *harness.Env) error {
	webhook, err := harness.FreeAddress()
	if err != nil {
		return err
	}
	progress, err := harness.FreeAddress()
	if err != nil {
		return err
	}
	if err := e.RegisterWebhooks(ctx, webhook); err != nil {
		return err
	}

	e.Flags = append(harness.WebhookFlags(webhook), "--progress-server", "--progress-bind-address="+progress, "--progress-url=https://"+progress)
	if err := e.StartController(ctx); err != nil {
		return err
	}

	return e.WaitForWebhooks(ctx)
}

// troubledFixture is the namespace of one row. Its TrainJob is named jobName.
type troubledFixture struct {
	*harness.Env
	t         *testing.T
	namespace string
}

func (f troubledFixture) must(err error) {
	f.t.Helper()
	harness.Must(f.t, err)
}

// cleanupContext returns a context that is not canceled when the test ends.
func (f troubledFixture) cleanupContext() context.Context {
	return context.WithoutCancel(f.t.Context())
}

func (f troubledFixture) waitUntil(what string, done func() bool) {
	f.t.Helper()
	harness.Eventually(f.t, waitTimeout, func() string {
		if !done() {
			return "still waiting for " + what
		}
		return ""
	})
}

func (f troubledFixture) expectContains(text string, parts ...string) {
	f.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			f.t.Errorf("got %q, want it to contain %q", text, part)
		}
	}
}

func (f troubledFixture) expectNotBefore(earliest time.Time) {
	f.t.Helper()
	if early := time.Until(earliest); early > 0 {
		f.t.Errorf("the problem was reported %v too early", early)
	}
}

func (f troubledFixture) controllerLog() string {
	f.t.Helper()
	data, err := os.ReadFile(f.LogFile())
	f.must(err)
	return string(data)
}

// TrainJobs and their pods.

func (f troubledFixture) bundledRuntime(name string) trainer.TrainingRuntimeSpec {
	f.t.Helper()
	data, err := os.ReadFile(harness.ArtifactPath("runtimes", name+".yaml"))
	f.must(err)
	var runtime trainer.ClusterTrainingRuntime
	f.must(yaml.UnmarshalStrict(data, &runtime))

	return runtime.Spec
}

// createTrainJob creates a TrainJob with two pods, which run until the test stops them.
func (f troubledFixture) createTrainJob(runtime string, opts ...builders.TrainJobOption) {
	f.t.Helper()
	spec := f.bundledRuntime(runtime)
	for i := range spec.Template.Spec.ReplicatedJobs {
		pod := &spec.Template.Spec.ReplicatedJobs[i].Template.Spec.Template
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, cluster.HoldAnnotation, cluster.HoldRunning)
	}
	f.NewRuntime(f.t, f.namespace, spec)

	twoPods := builders.Trainer(trainer.Trainer{NumNodes: new(int32(2))})
	f.NewTrainJob(f.t, f.namespace, jobName, append([]builders.TrainJobOption{twoPods}, opts...)...)
}

func (f troubledFixture) startTrainJob(runtime string, opts ...builders.TrainJobOption) {
	f.t.Helper()
	f.createTrainJob(runtime, opts...)
	f.waitForAttempt(1, 0)
}

func (f troubledFixture) setSuspend(name string, suspend bool) {
	f.t.Helper()
	f.PatchTrainJob(f.t, f.namespace, name, fmt.Sprintf(`{"spec":{"suspend":%t}}`, suspend))
}

// waitForAttempt waits until an attempt is Running, and checks how many retries have been used.
func (f troubledFixture) waitForAttempt(number, wantCounted int32) {
	f.t.Helper()
	status := f.WaitForAttempt(f.t, f.namespace, jobName, number).Status
	if got := ptr.Deref(status.Recovery, trainer.RecoveryStatus{}).CountedFailures; got != wantCounted {
		f.t.Errorf("got %d counted failures before attempt %d, want %d: %+v", got, number, wantCounted, status.Attempts)
	}
}

// trainingPods returns the running pods of the replicated job "node".
func (f troubledFixture) trainingPods() []corev1.Pod {
	f.t.Helper()
	return f.ListActivePods(f.t, f.namespace, jobName, "node")
}

// hold sets cluster.HoldAnnotation on a pod.
func (f troubledFixture) hold(pod corev1.Pod, value string) {
	f.t.Helper()
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:%q}}}`, cluster.HoldAnnotation, value)
	if value == cluster.HoldTerminating {
		// Without HoldRunning, the pod would succeed before it is evicted.
		patch = fmt.Appendf(nil, `{"metadata":{"annotations":{%q:%q,%q:"1h"}}}`, cluster.HoldAnnotation, value, cluster.RunForAnnotation)
	}
	_, err := f.Core.CoreV1().Pods(f.namespace).Patch(f.t.Context(), pod.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	f.must(err)
}

func (f troubledFixture) evict(pod corev1.Pod) {
	f.t.Helper()
	f.must(f.Core.CoreV1().Pods(f.namespace).EvictV1(f.t.Context(), &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Name: pod.Name}}))
}

// evictWithExitCodeZero evicts a pod whose program saves a checkpoint and exits at once.
func (f troubledFixture) evictWithExitCodeZero(pod corev1.Pod) {
	f.t.Helper()
	f.hold(pod, cluster.HoldTerminating)
	f.evict(pod)

	pods := f.Core.CoreV1().Pods(f.namespace)
	f.must(retry.RetryOnConflict(retry.DefaultRetry, func() error {
		current, err := pods.Get(f.t.Context(), pod.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		podstatus.Exit(current, trainer.ContainerNode, corev1.ContainerStateTerminated{}, metav1.Now())
		podstatus.Finish(current, metav1.Now())
		_, err = pods.UpdateStatus(f.t.Context(), current, metav1.UpdateOptions{})

		return err
	}))
	f.must(pods.Delete(f.t.Context(), pod.Name, *metav1.NewDeleteOptions(0)))
}

// lose evicts a pod whose node never confirms that it has stopped.
func (f troubledFixture) lose(pod corev1.Pod) {
	f.t.Helper()
	f.hold(pod, cluster.HoldTerminating)
	f.must(f.Core.CoreV1().Pods(f.namespace).EvictV1(f.t.Context(), &policyv1.Eviction{
		ObjectMeta:    metav1.ObjectMeta{Name: pod.Name},
		DeleteOptions: &metav1.DeleteOptions{GracePeriodSeconds: new(int64(1))},
	}))
}

// waitForEndpoints waits until the headless Service publishes exactly the running pods.
func (f troubledFixture) waitForEndpoints() {
	f.t.Helper()
	var want []string
	for _, pod := range f.trainingPods() {
		want = append(want, pod.Name)
	}

	harness.Eventually(f.t, waitTimeout, func() string {
		options := metav1.ListOptions{LabelSelector: discoveryv1.LabelServiceName + "=" + jobName}
		list, err := f.Core.DiscoveryV1().EndpointSlices(f.namespace).List(f.t.Context(), options)
		f.must(err)

		published := map[string]bool{}
		for _, slice := range list.Items {
			for _, endpoint := range slice.Endpoints {
				published[endpoint.TargetRef.Name] = true
			}
		}
		if got := slices.Sorted(maps.Keys(published)); !slices.Equal(got, want) {
			return fmt.Sprintf("got endpoints %v, want %v", got, want)
		}
		return ""
	})
}

// serviceIsCurrent reports whether the headless Service belongs to the current JobSet.
func (f troubledFixture) serviceIsCurrent() bool {
	service, err := f.Core.CoreV1().Services(f.namespace).Get(f.t.Context(), jobName, metav1.GetOptions{})
	return err == nil && metav1.IsControlledBy(service, f.GetJobSet(f.t, f.namespace, jobName))
}

// waitForWarning returns the TrainJob's Warning event that has the given reason and text.
func (f troubledFixture) waitForWarning(reason, text string) (found corev1.Event) {
	f.t.Helper()
	harness.Eventually(f.t, 2*time.Minute, func() string {
		options := metav1.ListOptions{FieldSelector: "type=Warning,involvedObject.kind=TrainJob,involvedObject.name=" + jobName}
		list, err := f.Core.CoreV1().Events(f.namespace).List(f.t.Context(), options)
		f.must(err)

		var others []string
		for _, event := range list.Items {
			if event.Reason == reason && strings.Contains(event.Message, text) {
				found = event
				return ""
			}
			others = append(others, event.Reason)
		}
		return fmt.Sprintf("no %s warning with %q, only %v", reason, text, others)
	})

	return found
}

// Quotas and policies.

// fillQuota creates a quota for a resource that equals its usage.
func (f troubledFixture) fillQuota(resource string) {
	f.t.Helper()
	names := strings.Fields(f.Kubectl(f.t, "-n", f.namespace, "get", resource, "-o=name"))
	f.NewQuota(f.t, f.namespace, resource, fmt.Sprintf("count/%s=%d", resource, len(names)))
}

// deny creates a ValidatingAdmissionPolicy for the namespace, and waits until it denies probe. It
// returns a function that removes the policy.
func (f troubledFixture) deny(operation, group, resource string, probe func() error) (allow func()) {
	f.t.Helper()
	manifest := filepath.Join(f.t.TempDir(), "policy.yaml")
	f.must(os.WriteFile(manifest, fmt.Appendf(nil, `
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: %[1]s}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}}
    resourceRules: [{operations: [%s], apiGroups: [%s], apiVersions: ["*"], resources: [%s]}]
  validations: [{expression: "false", message: %s}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: %[1]s}
spec: {policyName: %[1]s, validationActions: [Deny]}
`, f.namespace, operation, group, resource, denialMessage), 0o600))

	f.Kubectl(f.t, "create", "-f", manifest)
	f.waitUntil("the policy to apply", func() bool { return strings.Contains(fmt.Sprint(probe()), denialMessage) })

	return func() { f.Kubectl(f.t, "delete", "-f", manifest) }
}

// CRDs.

const (
	crdName    = "trainjobs.trainer.kubeflow.org"
	schemaRoot = "/spec/versions/0/schema/openAPIV3Schema"
	// statusProperties is relative to schemaRoot.
	statusProperties = "/properties/status/properties/"
)

var crds = schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"}

func (f troubledFixture) trainJobCRD() *unstructured.Unstructured {
	f.t.Helper()
	crd, err := f.Dynamic.Resource(crds).Get(f.cleanupContext(), crdName, metav1.GetOptions{})
	f.must(err)
	return crd
}

// statusFields returns the names of the status fields in the TrainJob CRD.
func (f troubledFixture) statusFields() []string {
	f.t.Helper()
	versions, _, err := unstructured.NestedSlice(f.trainJobCRD().Object, "spec", "versions")
	f.must(err)
	fields, _, err := unstructured.NestedMap(versions[0].(map[string]any), "schema", "openAPIV3Schema", "properties", "status", "properties")
	f.must(err)

	return slices.Collect(maps.Keys(fields))
}

// removeFromSchema removes paths from the TrainJob CRD's schema, until the returned function is
// called or the test ends. They must include status.recovery.currentAttempt.
func (f troubledFixture) removeFromSchema(paths ...string) (restore func()) {
	f.t.Helper()
	original := f.trainJobCRD()
	// A selectable field must be in the schema.
	operations := []string{`{"op":"remove","path":"/spec/versions/0/selectableFields"}`}
	for _, path := range paths {
		operations = append(operations, fmt.Sprintf(`{"op":"remove","path":%q}`, schemaRoot+path))
	}
	patch := []byte("[" + strings.Join(operations, ",") + "]")
	_, err := f.Dynamic.Resource(crds).Patch(f.t.Context(), crdName, types.JSONPatchType, patch, metav1.PatchOptions{})
	f.must(err)

	// The API server applies a schema asynchronously.
	probe := []byte(`{"status":{"recovery":{"currentAttempt":{"attempt":1,"jobSetUID":"probe"}}}}`)
	isPruned := func() bool {
		options := metav1.PatchOptions{DryRun: dryRun, FieldValidation: metav1.FieldValidationStrict}
		_, err := f.Trainer.TrainerV1alpha1().TrainJobs(f.namespace).Patch(f.t.Context(), jobName, types.MergePatchType, probe, options, "status")
		return strings.Contains(fmt.Sprint(err), "unknown field")
	}
	f.waitUntil("the new schema", isPruned)

	restore = sync.OnceFunc(func() {
		original.SetResourceVersion(f.trainJobCRD().GetResourceVersion())
		_, err := f.Dynamic.Resource(crds).Update(f.cleanupContext(), original, metav1.UpdateOptions{})
		f.must(err)
	})
	f.t.Cleanup(restore)

	return restore
}

// expectCRDMismatch checks the event, and the series that the alert TrainJobAPIWritesRejected reads.
func (f troubledFixture) expectCRDMismatch() {
	f.t.Helper()
	f.waitForWarning(trainjob.EventCRDMismatch, "CRD lacks status fields")

	rejected := map[string]string{"resource": "trainjobs/status", "code": "422"}
	if harness.MetricValue(f.Controller.Metrics(f.t), "trainjob_controller_api_writes_total", rejected) == 0 {
		f.t.Error("the metrics count no rejected status update")
	}
	if strings.Contains(f.controllerLog(), privateValue) {
		f.t.Error("the controller has logged the TrainJob's spec")
	}
}

// The garbage collector.

// expectCollectorWarning checks that one event names the collector, a minute after a deletion that
// happened no sooner than the given time.
func (f troubledFixture) expectCollectorWarning(deleted time.Time) {
	f.t.Helper()
	event := f.waitForWarning(trainjob.EventGarbageCollectionDelayed, "garbage collector")
	f.expectNotBefore(deleted.Add(time.Minute))
	if event.Count != 1 || len(f.trainingPods()) == 0 {
		f.t.Errorf("got %d warnings and %d running pods, want one warning about pods that run", event.Count, len(f.trainingPods()))
	}
}

// keepCollectorBusy deletes the owner of many objects in another namespace. It returns a function
// that counts the remaining ones.
func (f troubledFixture) keepCollectorBusy(duration time.Duration) (remaining func() int) {
	f.t.Helper()
	// The collector may send 40 requests per second, and needs two for each object.
	const objectsPerSecond = 20

	configMaps := f.Core.CoreV1().ConfigMaps(f.CreateNamespace(f.t))
	owner, err := configMaps.Create(f.t.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "owner"}}, metav1.CreateOptions{})
	f.must(err)
	f.repeat(objectsPerSecond*int(duration.Seconds()), func(int) error {
		_, err := configMaps.Create(f.t.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{
			GenerateName:    "garbage-",
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "ConfigMap", Name: owner.Name, UID: owner.UID}},
		}}, metav1.CreateOptions{})
		return err
	})
	f.must(configMaps.Delete(f.t.Context(), owner.Name, metav1.DeleteOptions{}))

	return func() int {
		list, err := configMaps.List(f.t.Context(), metav1.ListOptions{Limit: 1})
		f.must(err)
		return int(ptr.Deref(list.RemainingItemCount, 0))
	}
}

// repeat sends n requests, several at a time.
func (f troubledFixture) repeat(n int, request func(i int) error) {
	workqueue.ParallelizeUntil(f.t.Context(), 8, n, func(i int) {
		if err := request(i); err != nil {
			f.t.Error(err)
		}
	})
}

// etcd.

// startReplica starts a controller with the Deployment's leader election.
func (f troubledFixture) startReplica() *harness.Controller {
	f.t.Helper()
	replica, err := harness.LaunchController(f.Binary, f.ControllerKubeconfig(), f.LogFile(), leaderElectionFlags(f.t)...)
	f.must(err)
	f.t.Cleanup(func() { _ = replica.Kill() }) // It may have exited.
	f.must(replica.WaitForReady(f.t.Context()))

	return replica
}

// advanceRevision writes to etcd n times.
func (f troubledFixture) advanceRevision(n int) {
	f.t.Helper()
	configMaps := f.Core.CoreV1().ConfigMaps(f.namespace)
	f.repeat(n, func(i int) error {
		_, err := configMaps.Create(f.t.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("filler-", i)}}, metav1.CreateOptions{})
		return err
	})
}

func (f troubledFixture) whileFrozen(component cluster.Component, do func()) {
	f.t.Helper()
	pid := f.Cluster.Pids()[component]
	f.must(syscall.Kill(pid, syscall.SIGSTOP))
	defer func() { f.must(syscall.Kill(pid, syscall.SIGCONT)) }()
	do()
}

// apiServerAndClients lists those components in the order in which they start. In a real cluster, the clients lose
// their Leases during an outage of the API server, and so restart with it.
var apiServerAndClients = []cluster.Component{cluster.APIServer, cluster.ControllerManager, cluster.Scheduler, cluster.JobSet, cluster.Kwok}

func (f troubledFixture) whileControlPlaneIsDown(do func()) {
	f.t.Helper()
	f.whileDown(append([]cluster.Component{cluster.Etcd}, apiServerAndClients...), do)
}

func (f troubledFixture) whileDown(components []cluster.Component, do func()) {
	f.t.Helper()
	for _, component := range slices.Backward(components) {
		f.must(f.Cluster.StopComponent(component))
	}
	do()
	for _, component := range components {
		f.must(f.Cluster.StartComponent(f.t.Context(), component))
	}
}
