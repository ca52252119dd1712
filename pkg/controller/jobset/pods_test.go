package jobset

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
)

// hasPods is a job that has waited for its pods since second 10, and an API server that has
// these, by phase.
func hasPods(t *testing.T, pods *[]corev1.Pod) *fixture {
	t.Helper()
	f, js := waits(t)
	js.Status.ReplicatedJobsStatus = []jobset.ReplicatedJobStatus{{Name: "node", Active: 1}}
	f.core.PrependReactor("list", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
		asked := action.(clienttesting.ListActionImpl)
		if asked.ListOptions.Limit != podsPerCheck || asked.GetListRestrictions().Labels.String() != jobset.JobSetNameKey+"=a" {
			t.Errorf("pods were asked for with %+v", asked.ListOptions)
		}
		list := &corev1.PodList{}
		for _, pod := range *pods {
			if asked.GetListRestrictions().Fields.String() == "status.phase="+string(pod.Status.Phase) {
				list.Items = append(list.Items, pod)
			}
		}
		return true, list, nil
	})
	return f
}

func pod(name string, phase corev1.PodPhase) corev1.Pod {
	return corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: builders.Namespace, Name: name, Labels: map[string]string{jobset.JobSetNameKey: "a"}, CreationTimestamp: metav1.NewTime(builders.At(10))},
		Status:     corev1.PodStatus{Phase: phase},
	}
}

func unschedulable(name, why string) corev1.Pod {
	p := pod(name, corev1.PodPending)
	p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable, Message: why}}
	return p
}

func crashing(name string) corev1.Pod {
	p := pod(name, corev1.PodRunning)
	p.Spec.NodeName = "n"
	p.Status.ContainerStatuses = []corev1.ContainerStatus{{
		Name: "node", State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}},
		LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 2}},
	}}
	return p
}

func TestAPodThatIsHeldUpIsNamed(t *testing.T) {
	pods := []corev1.Pod{pod("a-node-0-0", corev1.PodPending), unschedulable("a-node-0-1", "0/3 nodes are available: 3 Insufficient cpu."), unschedulable("a-node-0-2", "0/3 nodes are available: 3 Insufficient cpu.")}
	f := hasPods(t, &pods)
	f.after(1)
	if n := f.reads("list", "pods"); n != 0 {
		t.Errorf("pods were read %d times of a job that has just begun to wait", n)
	}
	f.after(6)
	const says = `waiting for the pods of job "node" to be ready: pod "a-node-0-1" is held up: 0/3 nodes are available: 3 Insufficient cpu; free or add nodes`
	if _, message := f.pending(); !strings.HasPrefix(message, says) {
		t.Errorf("the message is %q, want %q", message, says)
	}
	if event := <-f.events.Events; !strings.HasPrefix(event, `Warning PodsHeldUp pod "a-node-0-1" is held up: `) {
		t.Errorf("event %q", event)
	}

	written, read := len(f.writes()), f.reads("list", "pods")
	pods[1] = unschedulable("a-node-0-1", "0/4 nodes are available: 4 Insufficient cpu.")
	pods = append([]corev1.Pod{unschedulable("a-node-0-0", "0/4 nodes are available: 4 Insufficient cpu.")}, pods[1:]...)
	f.after(100)
	f.after(200)
	if more := f.writes()[written:]; len(more) > 0 || len(f.events.Events) > 0 {
		t.Errorf("%v and %d events while nothing was new", more, len(f.events.Events))
	}
	if n := f.reads("list", "pods") - read; n != 2 {
		t.Errorf("pods were read %d times in two looks", n)
	}

	pods = []corev1.Pod{crashing("a-node-0-1")}
	f.after(300) // none is pending
	f.after(400)
	if _, message := f.pending(); !strings.Contains(message, `pod "a-node-0-1" is held up: container node ended with exit code 2`) {
		t.Errorf("the message is %q of a container that ends again and again", message)
	}
	written = len(f.writes())
	for second := 500; second < 1000; second += 100 {
		f.after(second)
	}
	if more := f.writes()[written:]; len(more) > 0 {
		t.Errorf("%v while nothing was new", more)
	}

	pods = nil
	f.after(1100)
	f.after(1200)
	if _, message := f.pending(); strings.Contains(message, "held up") || f.obstacle() != nil {
		t.Errorf("nothing is in the way, and the message is still %q, the obstacle %v", message, f.obstacle())
	}
}

func TestAVolumeThatIsMissingIsNamed(t *testing.T) {
	creating := pod("a-node-0-0", corev1.PodPending)
	creating.UID, creating.Spec.NodeName = "uid-of-pod", "n"
	pods := []corev1.Pod{creating}
	f := hasPods(t, &pods)
	f.onAPIServer(eventAbout("Pod", "a-node-0-0", "uid-of-pod", "FailedMount", `MountVolume.SetUp failed for volume "token" : secret "token" not found`, 11))
	f.after(6)
	if _, message := f.pending(); !strings.Contains(message, `pod "a-node-0-0" is held up: MountVolume.SetUp failed for volume "token" : secret "token" not found; create what is missing`) {
		t.Errorf("the message is %q", message)
	}
}

func TestPodsOfAnEarlierJobSetAndThoseThatGoAreNotNamed(t *testing.T) {
	js := builders.JobSetOf(builders.TrainJob("a"))
	js.CreationTimestamp = metav1.NewTime(builders.At(10))
	older, leaving := unschedulable("older", "no"), unschedulable("leaving", "no")
	older.CreationTimestamp = metav1.NewTime(builders.At(9))
	leaving.DeletionTimestamp = &js.CreationTimestamp
	if found := pickBlockedPod(js, nil, []corev1.Pod{older, leaving}, nil, builders.At(20)); found != nil {
		t.Errorf("the obstacle is %v", found)
	}
	kept := &trainer.Obstacle{Kind: trainer.ObstaclePod, Name: "third"}
	all := []corev1.Pod{unschedulable("first", "no"), unschedulable("second", "no"), unschedulable("third", "no")}
	if found := pickBlockedPod(js, kept, all, nil, builders.At(20)); found.Name != "third" {
		t.Errorf("another pod is named than before: %v", found)
	}
}
