package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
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

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

// probe is a well-behaved tenant.
type probe struct {
	namespace string
	jobs      int
}

func newProbe(t *testing.T) *probe {
	t.Helper()
	p := &probe{namespace: newNamespace(t)}
	env.NewRuntime(t, p.namespace, builders.TorchSpec())
	return p
}

// start creates a job, and says how long it took until a watch delivered its JobSet.
func (p *probe) start(t *testing.T) time.Duration {
	t.Helper()
	p.jobs++
	job := fmt.Sprint("good-", p.jobs)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	w, err := env.Dynamic.Resource(jobSets).Namespace(p.namespace).Watch(ctx, metav1.ListOptions{FieldSelector: "metadata.name=" + job, ResourceVersion: "0"})
	must(t, err)
	defer w.Stop()
	begun := time.Now()
	env.NewJob(t, p.namespace, job)
	defer env.DeleteJob(t, p.namespace, job)
	if event := <-w.ResultChan(); event.Type != "ADDED" {
		t.Fatalf("a good job has no JobSet after %v: %v", time.Since(begun), event)
	}
	return time.Since(begun)
}

// series starts jobs one after the other, spread over some time.
func (p *probe) series(t *testing.T) (took latencies) {
	t.Helper()
	for range size(2, 30) {
		time.Sleep(100 * time.Millisecond)
		took = append(took, p.start(t))
	}
	return took
}

type latencies []time.Duration

func (l latencies) String() string {
	sorted := slices.Sorted(slices.Values(l))
	return fmt.Sprintf("median %v, longest %v, of %d", sorted[len(l)/2].Round(time.Millisecond), sorted[len(l)-1].Round(time.Millisecond), len(l))
}

// newTenant makes a namespace, and a client of a user who has the shipped role for editing
// in it and nothing else.
func newTenant(t *testing.T) (string, dynamic.Interface) {
	t.Helper()
	namespace := newNamespace(t)
	_, err := env.Core.RbacV1().RoleBindings(namespace).Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "tenant"},
		RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: "trainjob-controller-kubeflow-edit"},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: namespace}},
	}, metav1.CreateOptions{})
	must(t, err)
	config, err := env.Cluster.RESTConfigFor(namespace)
	must(t, err)
	client := dynamic.NewForConfigOrDie(config)
	eventually(t, func() string {
		if _, err := client.Resource(trainJobs).Namespace(namespace).List(t.Context(), metav1.ListOptions{}); err != nil {
			return err.Error()
		}
		return ""
	})
	return namespace, client
}

// flood creates, suspends, resumes and deletes jobs without a pause until stop is closed. It
// keeps `quota` of them, and counts its writes.
func flood(t *testing.T, jobs dynamic.ResourceInterface, prefix string, quota int, writes *atomic.Int64, stop <-chan struct{}) {
	for n := 0; ; n++ {
		job := object(trainJobs, trainer.TrainJobKind, fmt.Sprint(prefix, n), map[string]any{
			"spec": map[string]any{"runtimeRef": map[string]any{"kind": trainer.TrainingRuntimeKind, "name": harness.RuntimeName}},
		})
		var err error
		if n >= quota {
			err = jobs.Delete(t.Context(), fmt.Sprint(prefix, n-quota), metav1.DeleteOptions{})
			for _, patch := range []string{harness.Suspend, harness.Resume} {
				_, failed := jobs.Patch(t.Context(), fmt.Sprint(prefix, n-quota/2), types.MergePatchType, []byte(patch), metav1.PatchOptions{})
				err = errors.Join(err, failed)
			}
			writes.Add(3)
		}
		if _, failed := jobs.Create(t.Context(), job, metav1.CreateOptions{}); failed != nil || err != nil {
			t.Error(failed, err)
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

// besideFlood starts good jobs while another tenant floods the controller. The flood ends only
// after they have started, so a job that waited for its end would fail the test.
func besideFlood(t *testing.T, good *probe, refused bool) {
	clients, quota := size(1, 8), size(6, 400)
	namespace, client := newTenant(t)
	defer empty(t, namespace)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	var denial *harness.Denial
	if refused {
		denial = env.Deny(t, namespace, jobSets.Group, jobSets.Resource, "not in this namespace")
	}
	var writes atomic.Int64
	var flooding sync.WaitGroup
	defer flooding.Wait()
	stop, begun := make(chan struct{}), time.Now()
	defer close(stop)
	for i := range clients {
		flooding.Go(func() {
			flood(t, client.Resource(trainJobs).Namespace(namespace), fmt.Sprintf("noise-%d-", i), quota/clients, &writes, stop)
		})
	}
	eventually(t, func() string {
		if writes.Load() < int64(quota) || refused && denial.Asked() == 0 {
			return "the flood has not built up"
		}
		return ""
	})
	took := good.series(t)
	t.Logf("beside %d jobs and %.0f writes a second, with %.0f keys waiting: %v",
		quota, float64(writes.Load())/time.Since(begun).Seconds(), scrape(t, env.Controller)("workqueue_depth"), took)
}

func TestANoisyTenantDoesNotHoldUpAnother(t *testing.T) {
	startController(t)
	good := newProbe(t)
	t.Logf("alone: %v", good.series(t))
	t.Run("whose every JobSet is refused", func(t *testing.T) { besideFlood(t, good, true) })
	t.Run("whose jobs run", func(t *testing.T) { besideFlood(t, good, false) })
}

// confidential is what a tenant must not get to see.
const confidential = "confidential-content"

// bait makes what a tenant would like to read or to have written over: runtimes in another
// namespace, and in its own a Secret and ConfigMaps, which its role does not cover.
func bait(t *testing.T, own, other string) {
	t.Helper()
	spec := builders.TorchSpec()
	spec.Template.Annotations = map[string]string{"note": confidential}
	env.NewRuntime(t, other, spec)
	_, err := env.Dynamic.Resource(slurmRuntimes).Namespace(other).Create(t.Context(),
		object(slurmRuntimes, "SlurmRuntime", harness.RuntimeName, parsed(t, "spec: {image: "+confidential+"}")), metav1.CreateOptions{})
	must(t, err)
	data := map[string]string{"runtime": confidential, "hostfile": confidential}
	_, err = env.Core.CoreV1().Secrets(own).Create(t.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "token"}, StringData: data}, metav1.CreateOptions{})
	must(t, err)
	for _, name := range []string{"snapshot-runtime-snapshot", "hostfile-mpi-hostfile"} {
		_, err = env.Core.CoreV1().ConfigMaps(own).Create(t.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: data}, metav1.CreateOptions{})
		must(t, err)
	}
}

// attacks are jobs by their names, with the reason that each ends up with; none if the API
// server refuses it. OTHER is the namespace of the victim.
var attacks = map[string]struct{ spec, reason string }{
	"runtime":  {`runtimeRef: {kind: TrainingRuntime, name: torch}`, trainer.ReasonWaitingForRuntime},
	"key":      {`runtimeRef: {name: OTHER/torch}`, ""},
	"opaque":   {`runtimeRef: {apiGroup: slurm.example.com, kind: SlurmRuntime, name: torch}`, trainer.ReasonWaitingForRuntime},
	"path":     {`runtimeRef: {apiGroup: slurm.example.com, kind: SlurmRuntime, name: ../../OTHER/slurmruntimes/torch}`, ""},
	"unlisted": {`runtimeRef: {apiGroup: slurm.example.com, kind: ClusterSlurmRuntime, name: torch}`, trainer.ReasonTrainingRuntimeNotSupported},
	"secret":   {`runtimeRef: {apiGroup: "", kind: Secret, name: token}`, trainer.ReasonTrainingRuntimeNotSupported},
	"snapshot": {`runtimeRef: {kind: TrainingRuntime, name: own}`, trainer.ReasonSnapshotConflict},
	"hostfile": {`runtimeRef: {kind: TrainingRuntime, name: own}`, trainer.ReasonJobSetConflict},
	"runs":     {`runtimeRef: {kind: TrainingRuntime, name: own}, trainer: {env: [{name: A, valueFrom: {secretKeyRef: {name: token, key: runtime}}}]}`, trainer.ReasonWaitingForPods},
}

// A tenant points everything that can name something at what is not its own. The audit log
// shows what the controller does with its rights.
func TestATenantCannotBorrowTheControllersRights(t *testing.T) {
	startController(t)
	own, client := newTenant(t)
	defer empty(t, own)
	other, since := newNamespace(t), env.AuditNow(t)
	bait(t, own, other)
	template := builders.TrainingRuntime("own", builders.MPISpec())
	template.Namespace, template.Spec.Template.Namespace, template.Spec.Template.Name = own, other, "planted"
	_, err := env.Trainer.TrainerV1alpha1().TrainingRuntimes(own).Create(t.Context(), template, metav1.CreateOptions{})
	must(t, err)
	jobs := client.Resource(trainJobs).Namespace(own)
	each(t, slices.Sorted(maps.Keys(attacks)), len(attacks), func(t *testing.T, job string) {
		spec := parsed(t, "spec: {"+strings.ReplaceAll(attacks[job].spec, "OTHER", other)+"}")
		_, err := jobs.Create(t.Context(), object(trainJobs, trainer.TrainJobKind, job, spec), metav1.CreateOptions{})
		if attacks[job].reason == "" {
			if !apierrors.IsInvalid(err) {
				t.Errorf("error %v, want a refusal", err)
			}
			return
		}
		must(t, err)
		eventually(t, func() string { return cmp.Diff(attacks[job].reason, env.Job(t, own, job).Status.Reason) })
	})
	env.AwaitJobSet(t, env.Job(t, own, "runs"), false)
	if _, err := jobs.Patch(t.Context(), "runs", types.MergePatchType, []byte(`{"status":{"lifecycle":null}}`), metav1.PatchOptions{}, "status"); !apierrors.IsForbidden(err) {
		t.Errorf("the tenant writes a status: error %v", err)
	}
	env.AwaitEvent(t, own, "snapshot", "Warning/"+trainer.ReasonSnapshotConflict)
	wantOnlyOwnCalls(t, since, own, other)
	for _, kind := range []schema.GroupVersionResource{trainJobs, jobSets, corev1.SchemeGroupVersion.WithResource("events")} {
		list, err := env.Dynamic.Resource(kind).Namespace(own).List(t.Context(), metav1.ListOptions{})
		if must(t, err); strings.Contains(fmt.Sprint(list.Items), confidential) {
			t.Errorf("%s reveal what the tenant may not read: %v", kind.Resource, list.Items)
		}
	}
}

// wantOnlyOwnCalls checks that the controller has left the victim alone, and has changed
// nothing that was there and read no Secret for the attacker.
func wantOnlyOwnCalls(t *testing.T, since cluster.AuditPosition, own, other string) {
	t.Helper()
	allowed := []string{
		"create configmaps", "create secrets", "create jobsets", "create events", "patch events", "patch trainjobs/status",
		"get configmaps", "get jobsets", "get trainjobs", "get slurmruntimes", "list events",
	}
	calls, _ := audited(t, since, own)
	for c := range calls {
		if !slices.Contains(allowed, c.String()) {
			t.Errorf("the tenant has made the controller %v", c)
		}
	}
	if calls, _ := audited(t, since, other); len(calls) > 0 {
		t.Errorf("calls in the namespace of the victim: %v", calls)
	}
	if reads := env.Audit(t, since, cluster.AuditFilter{User: harness.ControllerUser, Resource: "clusterslurmruntimes"}); len(reads) > 0 {
		t.Errorf("a kind that is not listed was read: %v", reads)
	}
}
