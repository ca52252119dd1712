package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/harness"
)

// step of a life: what a user or the JobSet controller does, and what has to come of it.
type step struct {
	act   func(t *testing.T, namespace string)
	await func(t *testing.T, namespace string)
}

// name of the job of every life.
const name = "a"

const deadline, timeToLive = 3, 2 // seconds

// lives take the controller through every call it makes for a job.
var lives = map[string][]step{
	"suspended and resumed": {
		{func(t *testing.T, ns string) {
			env.NewRuntime(t, ns, builders.MPISpec())
			env.NewJob(t, ns, name)
		}, awaitStart},
		{ready, awaitState(trainer.TrainJobRunning, trainer.ReasonPodsReady)},
		{func(t *testing.T, ns string) { env.PatchJob(t, ns, name, harness.Suspend) }, awaitHeldBack(true)},
		{func(t *testing.T, ns string) { env.PlayHeldBack(t, ns, name, true) }, awaitState(trainer.TrainJobSuspended, "")},
		{func(t *testing.T, ns string) { env.PatchJob(t, ns, name, placed) }, awaitHeldBack(false)},
		{func(t *testing.T, ns string) {
			env.PlayHeldBack(t, ns, name, false)
			ready(t, ns)
		}, awaitState(trainer.TrainJobRunning, trainer.ReasonPodsReady)},
		{complete, awaitState(trainer.TrainJobComplete, "AllJobsCompleted")},
	},
	"deleted after its time to live": {
		{func(t *testing.T, ns string) {
			env.NewRuntime(t, ns, builders.TorchSpec())
			env.NewJob(t, ns, name, builders.TTL(timeToLive))
		}, awaitStart},
		{complete, awaitDeletion},
	},
	"failed at its deadline": {
		{func(t *testing.T, ns string) { env.NewJob(t, ns, name, builders.Deadline(3600)) }, awaitState(trainer.TrainJobPending, trainer.ReasonWaitingForRuntime)},
		{func(t *testing.T, ns string) { env.NewRuntime(t, ns, builders.TorchSpec()) }, awaitStart},
		{shortenDeadline, awaitDeadline},
	},
	"a gang that is moved, grows and fails": {
		{createGang, awaitStart},
		{func(t *testing.T, ns string) { env.PatchJob(t, ns, name, harness.Suspend) }, awaitHeldBack(true)},
		{func(t *testing.T, ns string) {
			env.PlayJobs(t, ns, name)
			env.PlayHeldBack(t, ns, name, true)
			env.PatchJob(t, ns, name, `{"spec":{"suspend":false,"runtimePatches":null}}`)
		}, awaitNone(batchv1.SchemeGroupVersion.WithResource("jobs"))},
		{func(t *testing.T, ns string) { env.PlayJobs(t, ns, name) }, awaitHeldBack(false)},
		{func(t *testing.T, ns string) {
			env.PlayHeldBack(t, ns, name, false)
			env.PatchJob(t, ns, name, `{"spec":{"trainer":{"numNodes":3}}}`)
		}, awaitStatus(func(s trainer.TrainJobStatus) bool { return ptr.Deref(s.Nodes, 0) == 3 })},
		{func(t *testing.T, ns string) {
			env.Play(t, ns, name, builders.Ended(jobset.JobSetFailed, "FailedJobs", "a job has failed"))
		}, awaitNone(podGroups)},
	},
}

var lifeNames = slices.Sorted(maps.Keys(lives))

// createGang creates an elastic job that is scheduled as a gang, on nodes that a patch chooses.
func createGang(t *testing.T, namespace string) {
	spec := builders.TorchSpec()
	spec.MLPolicy.NumNodes = ptr.To[int32](2)
	spec.MLPolicy.Torch.ElasticPolicy = &trainer.ElasticPolicy{MinNodes: 2, MaxNodes: 4}
	spec.PodGroupPolicy = &trainer.PodGroupPolicy{}
	spec.PodGroupPolicy.Coscheduling = &trainer.CoschedulingPodGroupPolicySource{}
	env.NewRuntime(t, namespace, spec)
	env.NewJob(t, namespace, name, builders.Trainer(trainer.Trainer{NumNodes: ptr.To[int32](2)}), func(job *trainer.TrainJob) {
		must(t, json.Unmarshal([]byte(placed), job))
	})
}

// shortenDeadline changes the recorded deadline, which is the one enforced. One that is short
// from the start would race with the faults for the JobSet.
func shortenDeadline(t *testing.T, namespace string) {
	patch := fmt.Appendf(nil, `{"status":{"lifecycle":{"activeDeadlineSeconds":%d}}}`, deadline)
	_, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Patch(t.Context(), name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	must(t, err)
}

// placed resumes a job with a patch that chooses the nodes of its pods.
const placed = `{"spec":{"suspend":false,"runtimePatches":[{"manager":"kueue.x-k8s.io/manager","trainingRuntimeSpec":{"template":{"spec":{"replicatedJobs":[
	{"name":"node","template":{"spec":{"template":{"spec":{"nodeSelector":{"zone":"x"}}}}}}]}}}}]}}`

func ready(t *testing.T, namespace string) {
	env.Play(t, namespace, name, func(js *jobset.JobSet) {
		js.Status.ReplicatedJobsStatus = nil
		for _, job := range js.Spec.ReplicatedJobs {
			js.Status.ReplicatedJobsStatus = append(js.Status.ReplicatedJobsStatus, builders.Ready(job.Name))
		}
	})
}

// completed is when the JobSets of namespaces were completed.
var completed sync.Map

func complete(t *testing.T, namespace string) {
	completed.Store(namespace, time.Now().Truncate(time.Second)) // as times of objects are
	env.Play(t, namespace, name, func(js *jobset.JobSet) {
		js.Status.ReplicatedJobsStatus = nil
		for _, job := range js.Spec.ReplicatedJobs {
			js.Status.ReplicatedJobsStatus = append(js.Status.ReplicatedJobsStatus, builders.Succeeded(job.Name))
		}
	}, builders.Ended(jobset.JobSetCompleted, "AllJobsCompleted", "jobset completed successfully"))
}

// awaitStatus waits for a status, and checks each that it sees meanwhile.
func awaitStatus(wanted func(trainer.TrainJobStatus) bool) func(*testing.T, string) {
	return func(t *testing.T, namespace string) {
		t.Helper()
		eventually(t, func() string {
			job := env.Job(t, namespace, name)
			if wrong := harness.Broken(job); wrong != "" {
				t.Fatal(wrong)
			}
			if wanted(job.Status) {
				return ""
			}
			return fmt.Sprintf("the status is still %+v", job.Status)
		})
	}
}

func awaitState(state trainer.TrainJobState, reason string) func(*testing.T, string) {
	return awaitStatus(func(s trainer.TrainJobStatus) bool { return s.State == state && (reason == "" || s.Reason == reason) })
}

// awaitStart waits until a job says that it has started, and checks that it has.
func awaitStart(t *testing.T, namespace string) {
	t.Helper()
	awaitStatus(func(s trainer.TrainJobStatus) bool { return s.StartTime != nil && s.RuntimeSnapshot != nil })(t, namespace)
	js, cm, job := env.JobSetOf(t, namespace, name), env.SnapshotOf(t, namespace, name), env.Job(t, namespace, name)
	if cm == nil || js == nil || !metav1.IsControlledBy(cm, job) || !metav1.IsControlledBy(js, job) {
		t.Fatal("the job has started without a snapshot and a JobSet of its own")
	}
}

// awaitNone waits until a namespace has no object of a kind.
func awaitNone(kind schema.GroupVersionResource) func(*testing.T, string) {
	return func(t *testing.T, namespace string) {
		t.Helper()
		eventually(t, func() string {
			list, err := env.Dynamic.Resource(kind).Namespace(namespace).List(t.Context(), metav1.ListOptions{})
			if must(t, err); len(list.Items) > 0 {
				return "there are still " + kind.Resource
			}
			return ""
		})
	}
}

func awaitHeldBack(held bool) func(*testing.T, string) {
	return func(t *testing.T, namespace string) {
		t.Helper()
		eventually(t, func() string {
			if js := env.JobSetOf(t, namespace, name); js == nil || (js.Spec.Suspend != nil && *js.Spec.Suspend) != held {
				return fmt.Sprintf("there is no JobSet with suspend: %v", held)
			}
			return ""
		})
	}
}

// awaitDeletion waits until a job is gone, and checks that it was kept for its time to live.
func awaitDeletion(t *testing.T, namespace string) {
	t.Helper()
	eventually(t, func() string {
		job, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Get(t.Context(), name, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err):
			return ""
		case err != nil:
			t.Fatal(err)
		}
		return fmt.Sprintf("the job is still there, %s", job.Status.State)
	})
	if at, _ := completed.Load(namespace); time.Since(at.(time.Time)) < timeToLive*time.Second {
		t.Errorf("the job whose JobSet completed at %v was deleted before its time", at)
	}
	eventually(t, func() string {
		if env.SnapshotOf(t, namespace, name) != nil || env.JobSetOf(t, namespace, name) != nil {
			return "the snapshot or the JobSet is still there"
		}
		return ""
	})
}

func awaitDeadline(t *testing.T, namespace string) {
	t.Helper()
	awaitState(trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded)(t, namespace)
	job := env.Job(t, namespace, name)
	if lived := job.Status.CompletionTime.Sub(job.CreationTimestamp.Time); lived < deadline*time.Second {
		t.Errorf("the job failed after %v, before its deadline", lived)
	}
	awaitNone(jobSets)(t, namespace)
}

// live goes through a life.
func live(t *testing.T, life []step, namespace string) {
	t.Helper()
	for _, s := range life {
		s.act(t, namespace)
		s.await(t, namespace)
	}
}

// drawn is the UID of a job, or the end of a name that is made of it.
var drawn = regexp.MustCompile(`(a-mpi-ssh)-[0-9a-f]{8}|[0-9a-f]{8}-[-0-9a-f]{27}`)

// times in messages.
var times = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`)

// left are the objects of a namespace as one text, without what differs from life to life:
// names given by the API server, times, and keys that are drawn.
func left(ctx context.Context, namespace string) (string, error) {
	var all []string
	for _, resource := range []schema.GroupVersionResource{
		trainJobs, jobSets, podGroups,
		corev1.SchemeGroupVersion.WithResource("configmaps"), corev1.SchemeGroupVersion.WithResource("secrets"),
	} {
		list, err := env.Dynamic.Resource(resource).Namespace(namespace).List(ctx, metav1.ListOptions{})
		if err != nil {
			return "", err
		}
		for _, object := range list.Items {
			if object.GetName() == "kube-root-ca.crt" {
				continue
			}
			if resource.Resource == "secrets" {
				redact(object)
			}
			text, err := json.MarshalIndent(plain(object.Object), "", "  ")
			if err != nil {
				return "", err
			}
			neutral := strings.ReplaceAll(string(text), namespace, "NAMESPACE")
			neutral = drawn.ReplaceAllString(neutral, "$1")
			all = append(all, times.ReplaceAllString(neutral, "TIME"))
		}
	}
	return strings.Join(all, "\n"), nil
}

// redact keeps the keys of a Secret.
func redact(secret unstructured.Unstructured) {
	data, _, _ := unstructured.NestedMap(secret.Object, "data")
	for key := range data {
		data[key] = "drawn"
	}
	secret.Object["data"] = data
}

// given by the API server, or made of that.
var given = []string{"uid", "resourceVersion", "creationTimestamp", "managedFields", "digest"}

// plain is a value without what the API server gave it, and without times.
func plain(value any) any {
	switch v := value.(type) {
	case map[string]any:
		kept := map[string]any{}
		for key, field := range v {
			if !slices.Contains(given, key) && !strings.HasSuffix(key, "Time") {
				kept[key] = plain(field)
			}
		}
		return kept
	case []any:
		for i := range v {
			v[i] = plain(v[i])
		}
	}
	return value
}
