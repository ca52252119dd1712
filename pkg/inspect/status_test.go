package inspect

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
)

// podFromYAML decodes a pod from YAML and labels it with the given index in the replicated job "node".
func podFromYAML(t *testing.T, name, index, text string) corev1.Pod {
	t.Helper()
	pod := corev1.Pod{}
	if err := yaml.UnmarshalStrict([]byte(text), &pod); err != nil {
		t.Fatalf("failed to decode pod: %v\n%s", err, text)
	}
	pod.Name = name
	pod.CreationTimestamp = metav1.NewTime(builders.Time(1))
	pod.Labels = map[string]string{"jobset.sigs.k8s.io/replicatedjob-name": "node", "batch.kubernetes.io/job-completion-index": index}
	return pod
}

// For Kueue, the controller reports an upload as ready before it exists.
func TestUploadIsNotShownAsReady(t *testing.T) {
	job := builders.TrainJob("bert")
	job.Status.JobsStatus = []trainer.JobStatus{{Name: "node", Active: 1, Ready: 1}, {Name: "upload", Ready: 1}}

	if got := NewStatus(&Objects{TrainJob: job}, builders.Time(9)).Jobs; got[0].Ready != 1 || got[1].Ready != 0 {
		t.Errorf("got %+v, want only node to be ready", got)
	}
}

// The upstream Kubeflow Trainer controller does not set status.state.
func TestStateFromConditions(t *testing.T) {
	for want, change := range map[trainer.TrainJobState]func(*trainer.TrainJob){
		trainer.TrainJobPending:   func(*trainer.TrainJob) {},
		trainer.TrainJobSuspended: func(job *trainer.TrainJob) { builders.Suspend(true)(job) },
		trainer.TrainJobRunning:   func(job *trainer.TrainJob) { job.Status.JobsStatus = []trainer.JobStatus{{Name: "node", Ready: 1}} },
		trainer.TrainJobComplete:  func(job *trainer.TrainJob) { builders.Condition("Complete", "JobsCompleted", builders.Time(5))(job) },
		trainer.TrainJobFailed:    func(job *trainer.TrainJob) { builders.Condition("Failed", "FailedJobs", builders.Time(5))(job) },
	} {
		job := builders.TrainJob("bert")
		change(job)
		s := NewStatus(&Objects{TrainJob: job}, builders.Time(10))
		if s.State != want {
			t.Errorf("got state %s, want %s", s.State, want)
		}
		if trainjob.IsFinished(job) && (s.Reason == "" || s.LastTransitionTime == nil) {
			t.Errorf("%s: got reason %q and lastTransitionTime %v, want the values from the condition", want, s.Reason, s.LastTransitionTime)
		}
	}
}

func TestRemainingTime(t *testing.T) {
	running := builders.TrainJob("bert", builders.Deadline(100), builders.TTL(60))
	s := NewStatus(&Objects{TrainJob: running}, running.CreationTimestamp.Add(30*time.Second))
	if s.Deadline.RemainingSeconds == nil || *s.Deadline.RemainingSeconds != 70 {
		t.Errorf("got deadline %+v, want 70 seconds remaining", s.Deadline)
	}
	if s.TTL.Seconds != 60 || s.TTL.RemainingSeconds != nil {
		t.Errorf("got TTL %+v for a running TrainJob, want 60 seconds and no remaining time", s.TTL)
	}
	ended := builders.TrainJob("bert", builders.Deadline(100), builders.TTL(60), builders.State(trainer.TrainJobComplete, "Done", builders.Time(50)))
	s = NewStatus(&Objects{TrainJob: ended}, builders.Time(120))
	if s.TTL.RemainingSeconds == nil || *s.TTL.RemainingSeconds != -10 || s.Deadline.RemainingSeconds != nil {
		t.Errorf("got TTL %+v and deadline %+v, want -10 seconds remaining for the TTL and nil for the deadline", s.TTL, s.Deadline)
	}
	ended.Labels = map[string]string{trainer.LabelMultiKueueOrigin: "multikueue"}
	if s = NewStatus(&Objects{TrainJob: ended}, builders.Time(120)); s.TTL.ExpirationTime != nil {
		t.Errorf("got TTL %+v for MultiKueue's copy, which the controller never deletes, want no expiration", s.TTL)
	}
	suspended := builders.TrainJob("bert", builders.Deadline(100), builders.Suspend(true))
	suspended.Status.Lifecycle = &trainer.LifecycleLimits{ActiveDeadlineSeconds: new(int64(60)), ActiveDeadlineFrom: trainer.DeadlineFromResume}
	if s = NewStatus(&Objects{TrainJob: suspended}, builders.Time(0)); s.Deadline.ExpirationTime != nil {
		t.Errorf("got deadline %+v for a suspended TrainJob, want no expiration time", s.Deadline)
	}
}

func TestRuntimeDrift(t *testing.T) {
	job := builders.TrainJob("bert")
	runtime := builders.ClusterTrainingRuntime("torch", builders.TorchSpec())
	snapshot, err := runtimesnapshot.Encode(job, runtimesnapshot.FromClusterTrainingRuntime(runtime))
	if err != nil {
		t.Fatal(err)
	}
	edited := runtime.DeepCopy()
	edited.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Image = "other:1"
	for want, o := range map[RuntimeDrift]Objects{
		RuntimeUnchanged: {Snapshot: snapshot, Runtime: runtimesnapshot.FromClusterTrainingRuntime(runtime)},
		RuntimeChanged:   {Snapshot: snapshot, Runtime: runtimesnapshot.FromClusterTrainingRuntime(edited)},
		RuntimeDeleted:   {Snapshot: snapshot, RuntimeNotFound: true},
		RuntimeUnknown:   {Snapshot: snapshot},
	} {
		o.TrainJob = job
		if got := NewStatus(&o, builders.Time(1)).Runtime; got.Drift != want || got.Snapshot != snapshot.Name {
			t.Errorf("got runtime %+v, want drift %s and snapshot %s", got, want, snapshot.Name)
		}
	}

	// The view role cannot read ConfigMaps.
	job.Status.RuntimeSnapshot = runtimesnapshot.Reference(snapshot)
	for want, current := range map[RuntimeDrift]*trainer.ClusterTrainingRuntime{RuntimeUnchanged: runtime, RuntimeChanged: edited} {
		o := &Objects{TrainJob: job, Runtime: runtimesnapshot.FromClusterTrainingRuntime(current)}
		if got := NewStatus(o, builders.Time(1)).Runtime.Drift; got != want {
			t.Errorf("got drift %s without the snapshot, want %s", got, want)
		}
	}
}

// Kubeflow Trainer's snapshot holds the whole object, so its digest is never that of our encoding.
func TestRuntimeDriftOfTrainersSnapshot(t *testing.T) {
	runtime := builders.ClusterTrainingRuntime("torch", builders.TorchSpec())
	runtime.APIVersion = trainer.SchemeGroupVersion.String()
	runtime.Kind = trainer.ClusterTrainingRuntimeKind
	runtime.ResourceVersion = "298"
	runtime.Annotations = map[string]string{corev1.LastAppliedConfigAnnotation: "{}"}
	data, err := yaml.Marshal(runtime)
	if err != nil {
		t.Fatal(err)
	}
	snapshot := &corev1.ConfigMap{Data: map[string]string{runtimesnapshot.DataKey: string(data)}}
	job := builders.TrainJob("bert")
	job.Status.JobsStatus = []trainer.JobStatus{{Name: "node", Active: 1}} // Trainer has started it.
	job.Status.Lifecycle = new(trainjob.Limits(job))
	job.Status.RuntimeSnapshot = runtimesnapshot.Reference(snapshot)

	edited := runtime.DeepCopy()
	edited.Spec.MLPolicy.NumNodes = new(int32(7))

	for name, tc := range map[string]struct {
		snapshot *corev1.ConfigMap
		runtime  *trainer.ClusterTrainingRuntime
		want     RuntimeDrift
	}{
		"not edited":        {snapshot: snapshot, runtime: runtime, want: RuntimeUnchanged},
		"edited":            {snapshot: snapshot, runtime: edited, want: RuntimeChanged},
		"cannot be read":    {runtime: runtime, want: RuntimeUnknown},
		"cannot be decoded": {snapshot: &corev1.ConfigMap{}, runtime: runtime, want: RuntimeUnknown},
	} {
		o := &Objects{TrainJob: job, Snapshot: tc.snapshot, Runtime: runtimesnapshot.FromClusterTrainingRuntime(tc.runtime)}
		if got := NewStatus(o, builders.Time(1)).Runtime.Drift; got != tc.want {
			t.Errorf("%s: got drift %s, want %s", name, got, tc.want)
		}
	}
}

func TestStatusOmitsReplacedPods(t *testing.T) {
	first, second, other := podFromYAML(t, "old", "0", "{}"), podFromYAML(t, "new", "0", "{}"), podFromYAML(t, "other", "1", "{}")
	second.CreationTimestamp = metav1.NewTime(builders.Time(20))
	s := NewStatus(&Objects{TrainJob: builders.TrainJob("bert"), Pods: []corev1.Pod{second, other, first}}, builders.Time(30))
	if len(s.Pods) != 2 || s.Pods[0].Name != "new" || s.Pods[1].Name != "other" {
		t.Errorf("got pods %+v, want the pods named new and other", s.Pods)
	}
}

func TestFailedContainers(t *testing.T) {
	pod := podFromYAML(t, "bert-node-0-0", "0", `{spec: {nodeName: a}, status: {phase: Failed, containerStatuses: [
		{name: node, restartCount: 2, state: {terminated: {exitCode: 137, reason: OOMKilled}}}]}}`)
	s := NewStatus(&Objects{TrainJob: builders.TrainJob("bert"), Pods: []corev1.Pod{pod}}, builders.Time(30))
	if p := s.Pods[0]; len(p.FailedContainers) != 1 || p.FailedContainers[0].ExitCode != 137 ||
		p.FailedContainers[0].Reason != "OOMKilled" || p.Restarts != 2 {
		t.Errorf("got pod %+v, want exit code 137, OOMKilled and 2 restarts", p)
	}
}

func TestUnhandledTrainJob(t *testing.T) {
	for name, tc := range map[string]struct {
		change builders.TrainJobOption
		second int
		want   bool
	}{
		"a minute after the submission": {change: func(*trainer.TrainJob) {}, second: 60, want: true},
		"a suspended TrainJob":          {change: builders.Suspend(true), second: 60, want: true},
		"right after the submission":    {change: func(*trainer.TrainJob) {}, second: 2},
		"with a state":                  {change: builders.State(trainer.TrainJobPending, trainer.ReasonWaitingForPods, builders.Epoch), second: 60},
		"under Kubeflow Trainer": {
			change: func(job *trainer.TrainJob) { job.Status.JobsStatus = []trainer.JobStatus{{Name: "node"}} }, second: 60,
		},
		"managed by MultiKueue": {change: func(job *trainer.TrainJob) { job.Spec.ManagedBy = new("kueue.x-k8s.io/multikueue") }, second: 60},
	} {
		message := NewStatus(&Objects{TrainJob: builders.TrainJob("bert", tc.change)}, builders.Time(tc.second)).Message
		if strings.Contains(message, "No controller has handled") != tc.want {
			t.Errorf("%s: got message %q, want it to name the missing controller: %t", name, message, tc.want)
		}
	}
}

func TestErrorsOfNodesKeepTheirCause(t *testing.T) {
	message := "failed: " + strings.Repeat("details\n", 1000) + `Get "https://example.com/layer?verify=HIDDEN": i/o timeout`

	for name, got := range map[string]string{
		"Event":       SummarizeEvents([]corev1.Event{{Message: message}})[0].Message,
		"start error": summarizeTermination(&corev1.ContainerStateTerminated{Reason: trainer.FailureStartError, Message: message}),
	} {
		if !strings.HasSuffix(got, `/layer": i/o timeout`) || len(got) > maxEventBytes {
			t.Errorf("%s: got %q, want the cause without the query, within %d bytes", name, got, maxEventBytes)
		}
	}
}
