package security

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// testTenant simulates a well-behaved tenant.
type testTenant struct {
	namespace string
	jobs      int
}

func newTestTenant(t *testing.T) *testTenant {
	t.Helper()
	p := &testTenant{namespace: env.CreateNamespace(t)}
	env.NewRuntime(t, p.namespace, builders.TorchSpec())
	return p
}

// start creates a TrainJob and returns the time until the watch event for its JobSet is received.
func (p *testTenant) start(t *testing.T) time.Duration {
	t.Helper()
	p.jobs++
	job := fmt.Sprint("good-", p.jobs)
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	opts := metav1.ListOptions{FieldSelector: "metadata.name=" + job, ResourceVersion: "0"}
	w, err := env.Dynamic.Resource(jobSets).Namespace(p.namespace).Watch(ctx, opts)
	harness.Must(t, err)
	defer w.Stop()
	start := time.Now()
	env.NewTrainJob(t, p.namespace, job)
	defer env.DeleteTrainJob(t, p.namespace, job)
	if event := <-w.ResultChan(); event.Type != "ADDED" {
		t.Fatalf("expected a JobSet for the valid TrainJob, but after %v got watch event %v", time.Since(start), event)
	}
	return time.Since(start)
}

// measureLatencies starts several TrainJobs sequentially and returns their latencies.
func (p *testTenant) measureLatencies(t *testing.T) (result latencies) {
	t.Helper()
	for range harness.ShortOrLong(2, 30) {
		time.Sleep(100 * time.Millisecond)
		result = append(result, p.start(t))
	}
	return result
}

type latencies []time.Duration

func (l latencies) String() string {
	sorted := slices.Sorted(slices.Values(l))
	return fmt.Sprintf("median %v, max %v, %d samples", sorted[len(l)/2].Round(time.Millisecond), sorted[len(l)-1].Round(time.Millisecond), len(l))
}

// newTenantClient creates a namespace and a client for a user who has only the default edit role in it.
func newTenantClient(t *testing.T) (string, dynamic.Interface) {
	t.Helper()
	namespace := env.CreateNamespace(t)
	_, err := env.Core.RbacV1().RoleBindings(namespace).Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "tenant"},
		RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: "trainjob-controller-kubeflow-edit"},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: namespace}},
	}, metav1.CreateOptions{})
	harness.Must(t, err)
	config, err := env.Cluster.RESTConfigForUser(namespace)
	harness.Must(t, err)
	client := dynamic.NewForConfigOrDie(config)
	harness.Eventually(t, waitTimeout, func() string {
		if _, err := client.Resource(trainJobs).Namespace(namespace).List(t.Context(), metav1.ListOptions{}); err != nil {
			return err.Error()
		}
		return ""
	})
	return namespace, client
}

// generateLoad continuously creates, suspends, resumes and deletes TrainJobs until stop is closed. quota is the number
// of TrainJobs that exist at a time. Each write increments the writes counter.
func generateLoad(t *testing.T, jobs dynamic.ResourceInterface, prefix string, quota int, writes *atomic.Int64, stop <-chan struct{}) {
	for n := 0; ; n++ {
		job := newObject(trainJobs, trainer.TrainJobKind, fmt.Sprint(prefix, n), map[string]any{
			"spec": map[string]any{"runtimeRef": map[string]any{"kind": trainer.TrainingRuntimeKind, "name": harness.RuntimeName}},
		})
		var err error
		if n >= quota {
			err = jobs.Delete(t.Context(), fmt.Sprint(prefix, n-quota), metav1.DeleteOptions{})
			for _, patch := range []string{harness.SuspendPatch, harness.ResumePatch} {
				_, failed := jobs.Patch(t.Context(), fmt.Sprint(prefix, n-quota/2), types.MergePatchType, []byte(patch), metav1.PatchOptions{})
				err = errors.Join(err, failed)
			}
			writes.Add(3)
		}
		if _, failed := jobs.Create(t.Context(), job, metav1.CreateOptions{}); failed != nil || err != nil {
			t.Errorf("failed to generate load: %v", errors.Join(failed, err))
			return
		}
		writes.Add(1)
		select {
		case <-stop:
			return
		default:
		}
	}
}

// runNoisyNeighborTest starts valid TrainJobs while another tenant overloads the controller. The load continues until
// the valid TrainJobs have started, so the test fails if they are starved.
func runNoisyNeighborTest(t *testing.T, tenant *testTenant, denied bool) {
	clients, quota := harness.ShortOrLong(1, 8), harness.ShortOrLong(6, 400)
	namespace, client := newTenantClient(t)
	defer env.MustClearNamespace(t, namespace)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	var denial *harness.DenyWebhook
	if denied {
		denial = env.Deny(t, namespace, jobSets.Group, jobSets.Resource, "not in this namespace")
	}
	var writes atomic.Int64
	var flooding sync.WaitGroup
	defer flooding.Wait()
	stop, start := make(chan struct{}), time.Now()
	defer close(stop)
	for i := range clients {
		flooding.Go(func() {
			generateLoad(t, client.Resource(trainJobs).Namespace(namespace), fmt.Sprintf("noise-%d-", i), quota/clients, &writes, stop)
		})
	}
	harness.Eventually(t, waitTimeout, func() string {
		if writes.Load() < int64(quota) || denied && denial.Denied() == 0 {
			return "waiting for the noisy tenant to create its TrainJobs"
		}
		return ""
	})
	result := tenant.measureLatencies(t)
	t.Logf("latency under load (%d TrainJobs, %.0f writes/s, work queue depth %.0f): %v",
		quota, float64(writes.Load())/time.Since(start).Seconds(), env.Controller.MetricSums(t)("workqueue_depth"), result)
}

func TestNoisyNeighbor(t *testing.T) {
	startController(t)
	tenant := newTestTenant(t)
	t.Logf("latency without load: %v", tenant.measureLatencies(t))
	t.Run("JobSets denied", func(t *testing.T) { runNoisyNeighborTest(t, tenant, true) })
	t.Run("JobSets created", func(t *testing.T) { runNoisyNeighborTest(t, tenant, false) })
}

// confidentialContent is content that must never be exposed to the tenant.
const confidentialContent = "confidential-content"

// createProtectedObjects creates the objects that the tenant tries to read or overwrite: runtimes in another
// namespace, and a Secret and ConfigMaps in the tenant's namespace that the tenant is not authorized to access.
func createProtectedObjects(t *testing.T, own, other string) {
	t.Helper()
	spec := builders.TorchSpec()
	spec.Template.Annotations = map[string]string{"note": confidentialContent}
	env.NewRuntime(t, other, spec)
	_, err := env.Dynamic.Resource(slurmRuntimes).Namespace(other).Create(t.Context(),
		newObject(slurmRuntimes, "SlurmRuntime", harness.RuntimeName, parseYAML(t, "spec: {image: "+confidentialContent+"}")), metav1.CreateOptions{})
	harness.Must(t, err)
	data := map[string]string{"runtime": confidentialContent, "hostfile": confidentialContent}
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "token"}, StringData: data}
	_, err = env.Core.CoreV1().Secrets(own).Create(t.Context(), secret, metav1.CreateOptions{})
	harness.Must(t, err)
	for _, name := range []string{"snapshot-runtime-snapshot", "hostfile-mpi-hostfile"} {
		configMap := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: data}
		_, err = env.Core.CoreV1().ConfigMaps(own).Create(t.Context(), configMap, metav1.CreateOptions{})
		harness.Must(t, err)
	}
}

// escalationCases maps TrainJob names to their spec and expected status reason. An empty reason means that the API
// server must reject the TrainJob. OTHER is replaced with the victim's namespace.
var escalationCases = map[string]struct{ spec, reason string }{
	"runtime":  {`runtimeRef: {kind: TrainingRuntime, name: torch}`, trainer.ReasonWaitingForRuntime},
	"key":      {`runtimeRef: {name: OTHER/torch}`, ""},
	"external": {`runtimeRef: {apiGroup: slurm.example.com, kind: SlurmRuntime, name: torch}`, trainer.ReasonWaitingForRuntime},
	"path":     {`runtimeRef: {apiGroup: slurm.example.com, kind: SlurmRuntime, name: ../../OTHER/slurmruntimes/torch}`, ""},
	"unlisted": {`runtimeRef: {apiGroup: slurm.example.com, kind: ClusterSlurmRuntime, name: torch}`, trainer.ReasonTrainingRuntimeNotSupported},
	"secret":   {`runtimeRef: {apiGroup: "", kind: Secret, name: token}`, trainer.ReasonTrainingRuntimeNotSupported},
	"snapshot": {`runtimeRef: {kind: TrainingRuntime, name: own}`, trainer.ReasonSnapshotConflict},
	"hostfile": {`runtimeRef: {kind: TrainingRuntime, name: own}`, trainer.ReasonJobSetConflict},
	"runs": {
		`runtimeRef: {kind: TrainingRuntime, name: own}, trainer: {env: [{name: A, valueFrom: {secretKeyRef: {name: token, key: runtime}}}]}`,
		trainer.ReasonWaitingForPods,
	},
}

// TestPrivilegeEscalation sets every reference in a TrainJob to objects that the tenant cannot access,
// and checks in the audit log that the controller does not access them on the tenant's behalf.
func TestPrivilegeEscalation(t *testing.T) {
	startController(t)
	own, client := newTenantClient(t)
	defer env.MustClearNamespace(t, own)
	other, since := env.CreateNamespace(t), env.AuditPosition(t)
	createProtectedObjects(t, own, other)
	template := builders.TrainingRuntime("own", builders.MPISpec())
	template.Namespace, template.Spec.Template.Namespace, template.Spec.Template.Name = own, other, "planted"
	_, err := env.Trainer.TrainerV1alpha1().TrainingRuntimes(own).Create(t.Context(), template, metav1.CreateOptions{})
	harness.Must(t, err)
	jobs := client.Resource(trainJobs).Namespace(own)
	harness.RunParallel(t, slices.Sorted(maps.Keys(escalationCases)), len(escalationCases), func(t *testing.T, job string) {
		spec := parseYAML(t, "spec: {"+strings.ReplaceAll(escalationCases[job].spec, "OTHER", other)+"}")
		_, err := jobs.Create(t.Context(), newObject(trainJobs, trainer.TrainJobKind, job, spec), metav1.CreateOptions{})
		if escalationCases[job].reason == "" {
			if !apierrors.IsInvalid(err) {
				t.Errorf("got error %v, want Invalid", err)
			}
			return
		}
		harness.Must(t, err)
		harness.Eventually(t, waitTimeout, func() string { return cmp.Diff(escalationCases[job].reason, env.TrainJob(t, own, job).Status.Reason) })
	})
	env.WaitForJobSet(t, env.TrainJob(t, own, "runs"), false)
	_, err = jobs.Patch(t.Context(), "runs", types.MergePatchType, []byte(`{"status":{"lifecycle":null}}`), metav1.PatchOptions{}, "status")
	if !apierrors.IsForbidden(err) {
		t.Errorf("status patch by the tenant: got error %v, want Forbidden", err)
	}
	env.WaitForEvent(t, own, "snapshot", "Warning/"+trainer.ReasonSnapshotConflict)
	checkOnlyAllowedCalls(t, since, own, other)
	for _, kind := range []schema.GroupVersionResource{trainJobs, jobSets, corev1.SchemeGroupVersion.WithResource("events")} {
		list, err := env.Dynamic.Resource(kind).Namespace(own).List(t.Context(), metav1.ListOptions{})
		if harness.Must(t, err); strings.Contains(fmt.Sprint(list.Items), confidentialContent) {
			t.Errorf("unexpected confidential content in %s: %v", kind.Resource, list.Items)
		}
	}
}

// The controller can patch any Service, and a runtime chooses the name of the Service that it patches to hide a lost pod.
func TestPrivilegeEscalationThroughSubdomain(t *testing.T) {
	startController(t)
	namespace, since := env.CreateNamespace(t), env.AuditPosition(t)
	defer env.MustClearNamespace(t, namespace)
	services := env.Core.CoreV1().Services(namespace)
	protected, err := services.Create(t.Context(), &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{
			Name:            "database",
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "example.com/v1", Kind: "Database", Name: "database", UID: "database"}},
		},
		Spec: corev1.ServiceSpec{ClusterIP: corev1.ClusterIPNone, Selector: map[string]string{"app": "database"}},
	}, metav1.CreateOptions{})
	harness.Must(t, err)

	spec := builders.TorchSpec()
	spec.RunPolicy = &trainer.RunPolicy{BackoffLimit: new(int32(1))}
	spec.Template.Spec.Network = &jobset.Network{EnableDNSHostnames: new(true), Subdomain: protected.Name}
	env.NewRuntime(t, namespace, spec)
	env.WaitForJobSet(t, env.NewTrainJob(t, namespace, name), false)
	oldPod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: "old", Labels: map[string]string{jobset.JobSetNameKey: name, jobset.JobSetUIDKey: "previous"}},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "node", Image: "node:test"}}},
	}
	harness.Eventually(t, waitTimeout, func() string { // The namespace's ServiceAccount may not exist yet.
		if _, err := env.Core.CoreV1().Pods(namespace).Create(t.Context(), oldPod, metav1.CreateOptions{}); err != nil {
			return err.Error()
		}
		return ""
	})

	env.WaitForRequest(t, since, namespace, "patch", "services", http.StatusUnprocessableEntity)
	got, err := services.Get(t.Context(), protected.Name, metav1.GetOptions{})
	harness.Must(t, err)
	if diff := cmp.Diff(protected, got); diff != "" {
		t.Errorf("the controller modified a Service that does not belong to the JobSet (-want +got):\n%s", diff)
	}
}

// checkOnlyAllowedCalls checks that the controller made no calls in the victim's namespace, and that it
// neither modified existing objects nor read Secrets in the attacker's namespace.
func checkOnlyAllowedCalls(t *testing.T, since cluster.AuditPosition, own, other string) {
	t.Helper()
	allowed := []string{
		"create configmaps", "create secrets", "create jobsets", "create events", "patch events", "patch trainjobs/status",
		"get configmaps", "get jobsets", "get trainjobs", "get trainingruntimes", "get slurmruntimes",
	}
	callsIn := func(namespace string) map[string]int {
		return harness.CountRequests(env.Audit(t, since, cluster.AuditFilter{User: harness.ControllerUser, Namespace: namespace}))
	}
	for c := range callsIn(own) {
		if withoutCode, _, _ := strings.Cut(c, " ("); !slices.Contains(allowed, withoutCode) {
			t.Errorf("unexpected call in the tenant's namespace: %v", c)
		}
	}
	if calls := callsIn(other); len(calls) > 0 {
		t.Errorf("unexpected calls in the victim's namespace: %v", calls)
	}
	if reads := env.Audit(t, since, cluster.AuditFilter{User: harness.ControllerUser, Resource: "clusterslurmruntimes"}); len(reads) > 0 {
		t.Errorf("unexpected reads of a runtime kind that is not in --external-runtime-kinds: %v", reads)
	}
}
