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
	"github.com/trainjob/controller/test/builders"
)

// podFromYAML decodes a pod from YAML and labels it with the given rank in the replicated job "node".
func podFromYAML(t *testing.T, name, rank, text string) corev1.Pod {
	t.Helper()
	pod := corev1.Pod{}
	if err := yaml.UnmarshalStrict([]byte(text), &pod); err != nil {
		t.Fatalf("failed to decode pod: %v\n%s", err, text)
	}
	pod.Name = name
	pod.CreationTimestamp = metav1.NewTime(builders.Time(1))
	pod.Labels = map[string]string{"jobset.sigs.k8s.io/replicatedjob-name": "node", "batch.kubernetes.io/job-completion-index": rank}
	return pod
}

const unschedulablePodYAML = `status: {phase: Pending, conditions: [
  {type: PodScheduled, status: "False", reason: Unschedulable, message: 0/3 nodes are available}]}`

func TestPendingReasons(t *testing.T) {
	failedCreate := corev1.Event{
		Type: "Warning", Reason: "FailedCreate", Message: `pods "bert-node-0-0" is forbidden: exceeded quota: few`,
		InvolvedObject: corev1.ObjectReference{Kind: "Job", Name: "bert-node-0"}, LastTimestamp: metav1.NewTime(builders.Time(9)),
	}
	pending := builders.State(trainer.TrainJobPending, trainer.ReasonWaitingForPods, builders.Time(2))
	for name, test := range map[string]struct {
		job         *trainer.TrainJob
		pods        []string
		events      []corev1.Event
		queue       *Queue
		want        []string // each reason, with the number of pods
		wantMessage string   // substring of the first message
	}{
		"pods with the same reason are grouped": {
			builders.TrainJob("bert", pending), []string{unschedulablePodYAML, unschedulablePodYAML}, nil, nil,
			[]string{"Unschedulable=2"}, "0/3 nodes are available"},
		"most frequent reason first": {
			builders.TrainJob("bert", pending), []string{
				`{spec: {nodeName: a}, status: {phase: Pending, containerStatuses: [
				  {name: node, image: x:1, state: {waiting: {reason: ImagePullBackOff, message: no such image}}}]}}`,
				unschedulablePodYAML, unschedulablePodYAML}, nil, nil,
			[]string{"Unschedulable=2", "ImagePullBackOff=1"}, "0/3"},
		"scheduling gate": {
			builders.TrainJob("bert", pending), []string{`{spec: {schedulingGates: [{name: example.com/later}]}, status: {phase: Pending}}`}, nil, nil,
			[]string{"SchedulingGated=1"}, "example.com/later"},
		"running init container": {
			builders.TrainJob("bert", pending), []string{
				`{spec: {nodeName: a, initContainers: [{name: preflight}]},
				  status: {phase: Pending, initContainerStatuses: [{name: preflight, state: {running: {}}}]}}`}, nil, nil,
			[]string{"InitContainerRunning=1"}, "preflight (1 of 1)"},
		"running sidecar is ignored": {
			builders.TrainJob("bert", pending), []string{
				`{spec: {nodeName: a, initContainers: [{name: proxy, restartPolicy: Always}]},
				  status: {phase: Running, initContainerStatuses: [{name: proxy, state: {running: {}}}],
				  containerStatuses: [{name: node, state: {running: {}}, ready: false}]}}`}, nil, nil,
			[]string{"NotReady=1"}, "container node"},
		"ready pod": {
			builders.TrainJob("bert", pending), []string{
				`{spec: {nodeName: a}, status: {phase: Running, containerStatuses: [{name: node, ready: true, state: {running: {}}}]}}`}, nil, nil, nil, ""},
		"pod creation is forbidden": {
			builders.TrainJob("bert", pending), nil, []corev1.Event{failedCreate, failedCreate}, nil,
			[]string{"FailedCreate=0"}, "exceeded quota: few"},
		"running TrainJob with an old warning": {
			builders.TrainJob("bert", builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Time(10))),
			nil, []corev1.Event{failedCreate}, nil, nil, ""},
		"pods and events of the attempt that ended are ignored": {
			builders.TrainJob("bert", builders.State(trainer.TrainJobPending, trainer.ReasonRestarting, builders.Time(10))),
			[]string{unschedulablePodYAML}, []corev1.Event{failedCreate}, nil, []string{"Restarting=0"}, ""},
		"runtime not found": {
			builders.TrainJob("bert", builders.State(trainer.TrainJobPending, "WaitingForRuntime", builders.Time(2))), nil, nil, nil,
			[]string{"WaitingForRuntime=0"}, ""},
		"suspended by the user": {
			builders.TrainJob("bert", builders.Suspend(true)), nil, nil, nil, []string{"Suspended=0"}, "kubectl trainjob resume bert"},
		"queued by Kueue": {
			builders.TrainJob("bert", builders.Suspend(true)), nil, nil, &Queue{Name: "gpus", Message: "insufficient quota"},
			[]string{"Queued=0"}, "queue \"gpus\": insufficient quota"},
		"finished TrainJob": {
			builders.TrainJob("bert", builders.State(trainer.TrainJobFailed, "TestFailure", builders.Time(2))),
			[]string{unschedulablePodYAML}, nil, nil, nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			o := &Objects{Job: test.job, Events: test.events, Queue: test.queue}
			for i, text := range test.pods {
				o.Pods = append(o.Pods, podFromYAML(t, "bert-node-0-"+string(rune('0'+i)), string(rune('0'+i)), text))
			}
			s := NewStatus(o, builders.Time(10))
			var got []string
			for _, r := range s.PendingReasons {
				got = append(got, r.Reason+"="+string(rune('0'+len(r.Pods))))
			}
			if strings.Join(got, ", ") != strings.Join(test.want, ", ") {
				t.Fatalf("got pending reasons %v, want %v", got, test.want)
			}
			if len(got) > 0 && !strings.Contains(s.PendingReasons[0].Message, test.wantMessage) {
				t.Errorf("got message %q, want it to contain %q", s.PendingReasons[0].Message, test.wantMessage)
			}
		})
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
		s := NewStatus(&Objects{Job: job}, builders.Time(10))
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
	s := NewStatus(&Objects{Job: running}, running.CreationTimestamp.Add(30*time.Second))
	if s.Deadline.RemainingSeconds == nil || *s.Deadline.RemainingSeconds != 70 {
		t.Errorf("got deadline %+v, want 70 seconds remaining", s.Deadline)
	}
	if s.TTL.Seconds != 60 || s.TTL.RemainingSeconds != nil {
		t.Errorf("got TTL %+v for a running TrainJob, want 60 seconds and no remaining time", s.TTL)
	}
	ended := builders.TrainJob("bert", builders.Deadline(100), builders.TTL(60), builders.State(trainer.TrainJobComplete, "Done", builders.Time(50)))
	s = NewStatus(&Objects{Job: ended}, builders.Time(120))
	if s.TTL.RemainingSeconds == nil || *s.TTL.RemainingSeconds != -10 || s.Deadline.RemainingSeconds != nil {
		t.Errorf("got TTL %+v and deadline %+v, want -10 seconds remaining for the TTL and nil for the deadline", s.TTL, s.Deadline)
	}
	suspended := builders.TrainJob("bert", builders.Deadline(100), builders.Suspend(true))
	suspended.Status.Lifecycle = &trainer.LifecycleLimits{ActiveDeadlineSeconds: new(int64(60)), ActiveDeadlineFrom: trainer.DeadlineFromResume}
	if s = NewStatus(&Objects{Job: suspended}, builders.Time(0)); s.Deadline.ExpirationTime != nil {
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
		o.Job = job
		if got := NewStatus(&o, builders.Time(1)).Runtime; got.Drift != want || got.Snapshot != snapshot.Name {
			t.Errorf("got runtime %+v, want drift %s and snapshot %s", got, want, snapshot.Name)
		}
	}
}

func TestStatusOmitsReplacedPods(t *testing.T) {
	first, second, other := podFromYAML(t, "old", "0", "{}"), podFromYAML(t, "new", "0", "{}"), podFromYAML(t, "other", "1", "{}")
	second.CreationTimestamp = metav1.NewTime(builders.Time(20))
	s := NewStatus(&Objects{Job: builders.TrainJob("bert"), Pods: []corev1.Pod{second, other, first}}, builders.Time(30))
	if len(s.Pods) != 2 || s.Pods[0].Name != "new" || s.Pods[1].Name != "other" {
		t.Errorf("got pods %+v, want the pods named new and other", s.Pods)
	}
}

func TestFailedContainers(t *testing.T) {
	pod := podFromYAML(t, "bert-node-0-0", "0", `{spec: {nodeName: a}, status: {phase: Failed, containerStatuses: [
		{name: node, restartCount: 2, state: {terminated: {exitCode: 137, reason: OOMKilled}}}]}}`)
	s := NewStatus(&Objects{Job: builders.TrainJob("bert"), Pods: []corev1.Pod{pod}}, builders.Time(30))
	if p := s.Pods[0]; len(p.FailedContainers) != 1 || p.FailedContainers[0].ExitCode != 137 ||
		p.FailedContainers[0].Reason != "OOMKilled" || p.Restarts != 2 {
		t.Errorf("got pod %+v, want exit code 137, OOMKilled and 2 restarts", p)
	}
}
