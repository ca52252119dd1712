package upgrade

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/frozen"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// upgraded is a namespace that an earlier version has left in etcd.
type upgraded struct {
	recording frozen.Recording
	namespace string
	user      plugin.User
}

// Each recording has its own namespace, so one controller continues all of them at once.
func TestFrozenTrainJobs(t *testing.T) {
	recordings := restore(t, frozen.ListRecordings(t))
	startController(t, env.Binary)

	for _, u := range recordings {
		// Only the snapshots still have the image that the TrainJobs started with.
		env.Kubectl(t, "-n", u.namespace, "patch", "trainingruntime", harness.RuntimeName, "--type=json", "-p",
			`[{"op": "replace", "path": "/spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/image", "value": "edited"}]`)
	}
	env.WaitForCaches(t)

	for _, u := range recordings {
		for name, test := range map[string]func(*testing.T){
			"a running TrainJob completes with its JobSet and pods": u.testRunning,
			"a suspended TrainJob resumes from its snapshot":        u.testSuspended,
			"a restarted TrainJob keeps its failures and logs":      u.testRestarted,
			"finished TrainJobs stay as they are":                   u.testFinished,
		} {
			t.Run(string(u.recording)+"/"+name, func(t *testing.T) {
				t.Parallel()
				test(t)
			})
		}
	}
}

// restore writes recordings to etcd, and checks that the API server serves them whole with today's CRDs.
func restore(t *testing.T, recordings []frozen.Recording) []upgraded {
	var restored []upgraded
	values := map[string][]byte{}
	for _, recording := range recordings {
		u := upgraded{recording: recording}
		for _, object := range recording.Objects(t) {
			if object.GetKind() == "Namespace" {
				u.namespace = object.GetName()
			}

			object.SetResourceVersion("")
			value, err := json.Marshal(object.Object)
			harness.Must(t, err)
			values[etcdKey(&object)] = value
		}

		u.user = plugin.User{Kubeconfig: env.Cluster.Kubeconfig(), Namespace: u.namespace, Timeout: harness.Timeout}
		restored = append(restored, u)
	}
	harness.Must(t, env.Cluster.Restore(t.Context(), values))

	for _, u := range restored {
		u.expectServedWhole(t)
	}

	return restored
}

func (u upgraded) expectServedWhole(t *testing.T) {
	for _, stored := range u.recording.Objects(t) {
		if stored.GroupVersionKind().Group != trainer.GroupName {
			continue
		}
		resource, _ := meta.UnsafeGuessKindToResource(stored.GroupVersionKind())
		served, err := env.Dynamic.Resource(resource).Namespace(u.namespace).Get(t.Context(), stored.GetName(), metav1.GetOptions{})
		harness.Must(t, err)
		stored.SetResourceVersion("")
		frozen.ExpectWhole(t, fmt.Sprintf("%s %s/%s", stored.GetKind(), u.namespace, stored.GetName()), stored.Object, served.Object)
	}
}

// etcdKey returns the key under which the API server stores an object.
func etcdKey(object *unstructured.Unstructured) string {
	resource, _ := meta.UnsafeGuessKindToResource(object.GroupVersionKind())
	prefix := resource.Resource
	switch {
	case prefix == "services":
		prefix = "services/specs"
	case strings.Contains(resource.Group, "."): // a custom resource
		prefix = resource.Group + "/" + prefix
	}

	return path.Join("/registry", prefix, object.GetNamespace(), object.GetName())
}

func (u upgraded) testRunning(t *testing.T) {
	u.expectStatus(t, "running")
	env.ReleasePods(t, u.namespace, "running", "")
	job := env.WaitForState(t, u.namespace, "running", trainer.TrainJobComplete, "", harness.Timeout)

	u.expectSameWorkload(t, "running")
	u.expectKept(t, job, "firstStartTime", "firstRunningTime", "runtimeSnapshot", "lifecycle")
	if job.Status.Restarts != 0 || job.Status.LastFailure != nil {
		t.Errorf("got %d restarts and the failure %+v, want none", job.Status.Restarts, job.Status.LastFailure)
	}
}

func (u upgraded) testSuspended(t *testing.T) {
	u.expectStatus(t, "suspended")
	u.user.Start(t, "resume", "suspended").ExpectExit(0)
	u.expectImageOfSnapshot(t, "suspended")
	env.ReleasePods(t, u.namespace, "suspended", "")
	job := env.WaitForState(t, u.namespace, "suspended", trainer.TrainJobComplete, "", harness.Timeout)

	u.expectKept(t, job, "firstStartTime", "runtimeSnapshot", "lifecycle")
	if job.Status.LastFailure != nil {
		t.Errorf("got the failure %+v, want none", job.Status.LastFailure)
	}
}

func (u upgraded) testRestarted(t *testing.T) {
	u.expectStatus(t, "restarted")
	u.expectSameWorkload(t, "restarted")
	u.expectSavedLogs(t, "restarted")
	u.user.Start(t, "status", "restarted").ExpectExit(0, "gpt on claim results")
	u.user.Start(t, "rerun", "restarted", "--name=copy", "--dry-run=server").ExpectExit(0)

	env.SkipNextBackoff(t, u.namespace, "restarted")
	crashPod(t, u.namespace, "restarted")
	job := env.WaitForAttempt(t, u.namespace, "restarted", 3)
	if s := job.Status; s.Restarts != 2 || s.Recovery.CountedFailures != 2 || len(s.Attempts) != 2 {
		t.Fatalf("got %d restarts, %d counted failures and the attempts %+v, want two each", s.Restarts, s.Recovery.CountedFailures, s.Attempts)
	}
	frozen.ExpectWhole(t, "status.attempts", u.storedStatus(t, "restarted")["attempts"], job.Status.Attempts[:1])
	u.expectImageOfSnapshot(t, "restarted")
	u.expectSavedLogs(t, "restarted")
	u.user.Start(t, "logs", "restarted", "--attempt=2").ExpectExit(0, "restarted-node-0-1")

	env.ReleasePods(t, u.namespace, "restarted", "")
	job = env.WaitForState(t, u.namespace, "restarted", trainer.TrainJobComplete, "", harness.Timeout)
	u.expectKept(t, job, "firstStartTime", "runtimeSnapshot", "lifecycle")
}

func (u upgraded) testFinished(t *testing.T) {
	u.user.Start(t, "status", "complete").ExpectExit(0, "Complete")
	u.user.Start(t, "status", "failed").ExpectExit(0, "Failed", "code 7")
	u.expectSavedLogs(t, "failed")
	for _, name := range []string{"complete", "failed"} {
		u.expectStatus(t, name)
		u.expectSameWorkload(t, name)
	}
}

func (u upgraded) storedStatus(t *testing.T, name string) map[string]any {
	return u.recording.Object(t, "TrainJob", name).Object["status"].(map[string]any)
}

// expectStatus checks that a TrainJob has its recorded status.
func (u upgraded) expectStatus(t *testing.T, name string) {
	t.Helper()

	served, err := env.Dynamic.Resource(trainer.SchemeGroupVersion.WithResource("trainjobs")).Namespace(u.namespace).
		Get(t.Context(), name, metav1.GetOptions{})
	harness.Must(t, err)
	frozen.ExpectWhole(t, "the status of "+name, u.storedStatus(t, name), served.Object["status"])
}

// expectKept checks that fields of a TrainJob's status have their recorded values.
func (u upgraded) expectKept(t *testing.T, job *trainer.TrainJob, fields ...string) {
	t.Helper()

	stored, kept := u.storedStatus(t, job.Name), map[string]any{}
	for _, field := range fields {
		kept[field] = stored[field]
	}
	frozen.ExpectWhole(t, "the status of "+job.Name, kept, job.Status)
}

// expectSameWorkload checks that a TrainJob has its recorded JobSet with an unchanged spec, and exactly its recorded pods.
func (u upgraded) expectSameWorkload(t *testing.T, name string) {
	t.Helper()

	stored, js := u.recording.Object(t, "JobSet", name), env.GetJobSet(t, u.namespace, name)
	if js == nil || js.UID != stored.GetUID() || js.Generation != stored.GetGeneration() {
		t.Errorf("the JobSet of %s was deleted, replaced or changed: %+v", name, js)
	}

	var want, got []string
	for _, object := range u.recording.Objects(t) {
		if object.GetKind() == "Pod" && strings.HasPrefix(object.GetName(), name+"-") {
			want = append(want, fmt.Sprint(object.GetName(), " ", object.GetUID()))
		}
	}
	for _, pod := range env.ListPods(t, u.namespace, name, "") {
		if pod.DeletionTimestamp == nil {
			got = append(got, fmt.Sprint(pod.Name, " ", pod.UID))
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s has the pods %q, want %q", name, got, want)
	}
}

func (u upgraded) expectImageOfSnapshot(t *testing.T, name string) {
	t.Helper()

	snapshot := u.recording.Object(t, "ConfigMap", name+"-runtime-snapshot").Object["data"]
	usesSnapshot := func(pod corev1.Pod) bool { return strings.Contains(fmt.Sprint(snapshot), pod.Spec.Containers[0].Image) }
	for _, pod := range env.WaitForPods(t, u.namespace, name, 2) {
		if !usesSnapshot(pod) {
			t.Errorf("pod %s has the image %q, which is not in the snapshot", pod.Name, pod.Spec.Containers[0].Image)
		}
	}
}

// expectSavedLogs checks that the plugin prints both recorded logs of the first attempt.
func (u upgraded) expectSavedLogs(t *testing.T, name string) {
	t.Helper()

	logs := u.recording.Object(t, "ConfigMap", name+"-attempt-logs").Object["data"].(map[string]any)
	u.user.Start(t, "logs", name, "--attempt=1").ExpectExit(0, logs["attempt-1.log"].(string))
	u.user.Start(t, "logs", name, "--attempt=1", "--index=0").ExpectExit(0, logs["attempt-1-pod-0.log"].(string))
}
