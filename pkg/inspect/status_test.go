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

// podIn is a pod of replicatedJob node as it is read, from YAML.
func podIn(t *testing.T, name, rank, text string) corev1.Pod {
	t.Helper()
	pod := corev1.Pod{}
	if err := yaml.UnmarshalStrict([]byte(text), &pod); err != nil {
		t.Fatalf("%v in:\n%s", err, text)
	}
	pod.Name = name
	pod.CreationTimestamp = metav1.NewTime(builders.At(1))
	pod.Labels = map[string]string{"jobset.sigs.k8s.io/replicatedjob-name": "node", "batch.kubernetes.io/job-completion-index": rank}
	return pod
}

const unschedulable = `status: {phase: Pending, conditions: [{type: PodScheduled, status: "False", reason: Unschedulable, message: 0/3 nodes are available}]}`

func TestWhatAJobWaitsForIsSaidDownToThePod(t *testing.T) {
	refused := corev1.Event{
		Type: "Warning", Reason: "FailedCreate", Message: `pods "bert-node-0-0" is forbidden: exceeded quota: few`,
		InvolvedObject: corev1.ObjectReference{Kind: "Job", Name: "bert-node-0"}, LastTimestamp: metav1.NewTime(builders.At(9)),
	}
	pending := builders.State(trainer.TrainJobPending, trainer.ReasonWaitingForPods, builders.At(2))
	for name, test := range map[string]struct {
		job    *trainer.TrainJob
		pods   []string
		events []corev1.Event
		queue  *Queue
		what   []string // each What, with the number of pods
		words  string   // in the first message
	}{
		"two pods for the same reason": {
			builders.TrainJob("bert", pending), []string{unschedulable, unschedulable}, nil, nil,
			[]string{"Unschedulable of 2"}, "0/3 nodes are available"},
		"the more frequent first": {
			builders.TrainJob("bert", pending), []string{
				`{spec: {nodeName: a}, status: {phase: Pending, containerStatuses: [{name: node, image: x:1, state: {waiting: {reason: ImagePullBackOff, message: no such image}}}]}}`,
				unschedulable, unschedulable}, nil, nil,
			[]string{"Unschedulable of 2", "ImagePullBackOff of 1"}, "0/3"},
		"a gate": {
			builders.TrainJob("bert", pending), []string{`{spec: {schedulingGates: [{name: example.com/later}]}, status: {phase: Pending}}`}, nil, nil,
			[]string{"SchedulingGated of 1"}, "example.com/later"},
		"an init container that runs": {
			builders.TrainJob("bert", pending), []string{
				`{spec: {nodeName: a, initContainers: [{name: preflight}]}, status: {phase: Pending, initContainerStatuses: [{name: preflight, state: {running: {}}}]}}`}, nil, nil,
			[]string{"InitContainerRunning of 1"}, "preflight (1 of 1)"},
		"a sidecar does not hold anything up": {
			builders.TrainJob("bert", pending), []string{
				`{spec: {nodeName: a, initContainers: [{name: proxy, restartPolicy: Always}]}, status: {phase: Running, initContainerStatuses: [{name: proxy, state: {running: {}}}],
				  containerStatuses: [{name: node, state: {running: {}}, ready: false}]}}`}, nil, nil,
			[]string{"NotReady of 1"}, "container node"},
		"a pod that is ready waits for nothing": {
			builders.TrainJob("bert", pending), []string{
				`{spec: {nodeName: a}, status: {phase: Running, containerStatuses: [{name: node, ready: true, state: {running: {}}}]}}`}, nil, nil, nil, ""},
		"pods that the API server refuses": {
			builders.TrainJob("bert", pending), nil, []corev1.Event{refused, refused}, nil,
			[]string{"FailedCreate of 0"}, "exceeded quota: few"},
		"a runtime that is not there": {
			builders.TrainJob("bert", builders.State(trainer.TrainJobPending, "WaitingForRuntime", builders.At(2))), nil, nil, nil,
			[]string{"WaitingForRuntime of 0"}, ""},
		"its user": {
			builders.TrainJob("bert", builders.Suspended(true)), nil, nil, nil, []string{"Suspended of 0"}, "kubectl trainjob resume bert"},
		"a queue": {
			builders.TrainJob("bert", builders.Suspended(true)), nil, nil, &Queue{Name: "gpus", Message: "insufficient quota"},
			[]string{"Queued of 0"}, "queue gpus: insufficient quota"},
		"nothing, when it has ended": {
			builders.TrainJob("bert", builders.State(trainer.TrainJobFailed, "Ooops", builders.At(2))), []string{unschedulable}, nil, nil, nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			o := &Objects{Job: test.job, Events: test.events, Queue: test.queue}
			for i, text := range test.pods {
				o.Pods = append(o.Pods, podIn(t, "bert-node-0-"+string(rune('0'+i)), string(rune('0'+i)), text))
			}
			s := StatusOf(o, trainjob.FromCreation, builders.At(10))
			var what []string
			for _, wait := range s.WaitsFor {
				what = append(what, wait.What+" of "+string(rune('0'+len(wait.Pods))))
			}
			if strings.Join(what, ", ") != strings.Join(test.what, ", ") {
				t.Fatalf("waits for %v, want %v", what, test.what)
			}
			if len(what) > 0 && !strings.Contains(s.WaitsFor[0].Message, test.words) {
				t.Errorf("the message %q does not say %q", s.WaitsFor[0].Message, test.words)
			}
		})
	}
}

// Trainer's own controller writes no status.state.
func TestTheStateIsReadFromConditionsAndCountersWhereThereIsNoState(t *testing.T) {
	for want, change := range map[trainer.TrainJobState]func(*trainer.TrainJob){
		trainer.TrainJobPending:   func(*trainer.TrainJob) {},
		trainer.TrainJobSuspended: func(job *trainer.TrainJob) { builders.Suspended(true)(job) },
		trainer.TrainJobRunning:   func(job *trainer.TrainJob) { job.Status.JobsStatus = []trainer.JobStatus{{Name: "node", Ready: 1}} },
		trainer.TrainJobComplete:  func(job *trainer.TrainJob) { builders.Condition("Complete", "JobsCompleted", builders.At(5))(job) },
		trainer.TrainJobFailed:    func(job *trainer.TrainJob) { builders.Condition("Failed", "FailedJobs", builders.At(5))(job) },
	} {
		job := builders.TrainJob("bert")
		change(job)
		s := StatusOf(&Objects{Job: job}, trainjob.FromCreation, builders.At(10))
		if s.State != want {
			t.Errorf("state %s, want %s", s.State, want)
		}
		if trainjob.Finished(job) && (s.Reason == "" || s.Since == nil) {
			t.Errorf("%s: reason %q since %v are not those of the condition", want, s.Reason, s.Since)
		}
	}
}

func TestLimitsAreTimesLeft(t *testing.T) {
	running := builders.TrainJob("bert", builders.Deadline(100), builders.TTL(60))
	s := StatusOf(&Objects{Job: running}, trainjob.FromCreation, running.CreationTimestamp.Add(30*time.Second))
	if s.Deadline.LeftSeconds == nil || *s.Deadline.LeftSeconds != 70 {
		t.Errorf("deadline %+v, want 70 seconds left", s.Deadline)
	}
	if s.TTL.Seconds != 60 || s.TTL.LeftSeconds != nil {
		t.Errorf("TTL %+v before the end, want 60 seconds of which none has begun", s.TTL)
	}
	ended := builders.TrainJob("bert", builders.Deadline(100), builders.TTL(60), builders.State(trainer.TrainJobComplete, "Done", builders.At(50)))
	s = StatusOf(&Objects{Job: ended}, trainjob.FromCreation, builders.At(120))
	if s.TTL.LeftSeconds == nil || *s.TTL.LeftSeconds != -10 || s.Deadline.LeftSeconds != nil {
		t.Errorf("TTL %+v, deadline %+v, want deletion due for 10 seconds, and no deadline any more", s.TTL, s.Deadline)
	}
	suspended := builders.TrainJob("bert", builders.Deadline(100), builders.Suspended(true))
	if s = StatusOf(&Objects{Job: suspended}, trainjob.FromResume, builders.At(0)); s.Deadline.At != nil {
		t.Errorf("deadline %+v of a suspended job whose time has not begun", s.Deadline)
	}
}

func TestTheRuntimeOfTodayIsComparedWithTheSnapshot(t *testing.T) {
	job := builders.TrainJob("bert")
	runtime := builders.ClusterTrainingRuntime("torch", builders.TorchSpec())
	snapshot, err := runtimesnapshot.Encode(job, runtimesnapshot.FromClusterTrainingRuntime(runtime))
	if err != nil {
		t.Fatal(err)
	}
	edited := runtime.DeepCopy()
	edited.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Image = "other:1"
	for want, o := range map[RuntimeNow]Objects{
		RuntimeSame:    {Snapshot: snapshot, Runtime: runtimesnapshot.FromClusterTrainingRuntime(runtime)},
		RuntimeChanged: {Snapshot: snapshot, Runtime: runtimesnapshot.FromClusterTrainingRuntime(edited)},
		RuntimeGone:    {Snapshot: snapshot, RuntimeGone: true},
		RuntimeUnknown: {Snapshot: snapshot},
	} {
		o.Job = job
		if got := StatusOf(&o, trainjob.FromCreation, builders.At(1)).Runtime; got.Now != want || got.Snapshot != snapshot.Name {
			t.Errorf("runtime %+v, want it %s since snapshot %s", got, want, snapshot.Name)
		}
	}
}

// Of the pods that followed each other at a rank, a screen shows the last.
func TestAPodThatWasFollowedByAnotherIsNotShown(t *testing.T) {
	first, second, other := podIn(t, "old", "0", "{}"), podIn(t, "new", "0", "{}"), podIn(t, "other", "1", "{}")
	second.CreationTimestamp = metav1.NewTime(builders.At(20))
	s := StatusOf(&Objects{Job: builders.TrainJob("bert"), Pods: []corev1.Pod{second, other, first}}, trainjob.FromCreation, builders.At(30))
	if len(s.Pods) != 2 || s.Pods[0].Name != "new" || s.Pods[1].Name != "other" {
		t.Errorf("pods %+v, want new and other", s.Pods)
	}
}

func TestExitCodesAreShown(t *testing.T) {
	pod := podIn(t, "bert-node-0-0", "0", `{spec: {nodeName: a}, status: {phase: Failed, containerStatuses: [
		{name: node, restartCount: 2, state: {terminated: {exitCode: 137, reason: OOMKilled}}}]}}`)
	s := StatusOf(&Objects{Job: builders.TrainJob("bert"), Pods: []corev1.Pod{pod}}, trainjob.FromCreation, builders.At(30))
	if p := s.Pods[0]; len(p.Exits) != 1 || p.Exits[0].Code != 137 || p.Exits[0].Reason != "OOMKilled" || p.Restarts != 2 {
		t.Errorf("pod %+v, want exit 137 OOMKilled after 2 restarts", p)
	}
}
