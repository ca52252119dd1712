package recovery

import (
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/podstatus"
)

// shape is a row of TestFailureTable: a runtime, and the rank that the event affects.
type shape struct {
	name    string
	runtime string
	options []runtimeOption
	// victim is the affected rank, and victimPrefix is the prefix of its pods' names.
	victim       int
	victimPrefix string
	// peerError is how the other rank fails after the victim's process has ended. If it is nil, that rank keeps running.
	peerError *exit
	// handledByJob lists the events that the Job handles by itself, so that a TrainJob with a backoffLimit does not restart.
	// All other events cause exactly one restart.
	handledByJob []*event
	// countedAsSuccess lists the events after which the Job counts the victim as succeeded, although training is incomplete.
	// Without a backoffLimit, the TrainJob then fails even if its JobSet completes.
	countedAsSuccess []*event
	// relaysOutput is true if the victim's log also has the errors of the other ranks.
	relaysOutput bool
	// waitsForLostPod is true if the Job does not replace a pod until it has terminated.
	waitsForLostPod bool
	// rejectsLimit is true if the runtime cannot be combined with a backoffLimit.
	rejectsLimit bool
	// alwaysWithLimit and alwaysWithoutLimit list the events that run even if TRAINJOB_LONG is not set.
	alwaysWithLimit    []*event
	alwaysWithoutLimit []*event
	// alwaysScenarios is the same for the scenarios of the guarantees.
	alwaysScenarios []scenario
}

// event is a column of TestFailureTable: something that happens to one rank.
type event struct {
	name string
	// exit is how the victim's main process ends.
	exit exit
	// inject starts the event on a running pod. It is nil for the event that happens before the pod starts.
	inject func(f fixture, victim *corev1.Pod, e exit)
	// category and reason are the expected classification. They are empty if the event is not a failure.
	category trainer.FailureCategory
	reason   string
}

// The events. With a reportDelay, the other rank's error reaches the API server first.
var (
	crashed = &event{
		name:     "crash",
		exit:     crash,
		inject:   exitByItself,
		category: trainer.CategoryError,
		reason:   trainer.FailureError,
	}
	oomKilled = &event{
		name:     "OOM",
		exit:     exit{code: 137, reason: "OOMKilled", reportDelay: 3 * time.Second},
		inject:   exitByItself,
		category: trainer.CategoryError,
		reason:   trainer.FailureOOMKilled,
	}
	// The process saves a checkpoint after SIGTERM.
	evicted0 = &event{
		name:     "eviction exit 0",
		exit:     exit{delay: 20 * time.Second},
		inject:   fixture.evict,
		category: trainer.CategoryDisruption,
		reason:   trainer.FailureEvicted,
	}
	evicted143 = &event{
		name:     "eviction exit 143",
		exit:     exit{code: 143},
		inject:   fixture.evict,
		category: trainer.CategoryDisruption,
		reason:   trainer.FailureEvicted,
	}
	// The process ignores SIGTERM and is killed at the end of the grace period.
	evictedLate = &event{
		name:     "eviction late exit",
		exit:     exit{code: 137, delay: corev1.DefaultTerminationGracePeriodSeconds * time.Second, reportDelay: 2 * time.Second},
		inject:   fixture.evict,
		category: trainer.CategoryDisruption,
		reason:   trainer.FailureEvicted,
	}
	shutdown0 = &event{
		name:     "shutdown exit 0",
		inject:   killedByKubelet(podstatus.NodeShutdown),
		category: trainer.CategoryDisruption,
		reason:   trainer.FailureNodeShutdown,
	}
	shutdown143 = &event{
		name:     "shutdown exit 143",
		exit:     exit{code: 143},
		inject:   killedByKubelet(podstatus.NodeShutdown),
		category: trainer.CategoryDisruption,
		reason:   trainer.FailureNodeShutdown,
	}
	pressure0 = &event{
		name:     "pressure exit 0",
		inject:   killedByKubelet(podstatus.NodePressure),
		category: trainer.CategoryError,
		reason:   trainer.FailureEvicted,
	}
	pressure137 = &event{
		name:     "pressure exit 137",
		exit:     exit{code: 137, reportDelay: 3 * time.Second},
		inject:   killedByKubelet(podstatus.NodePressure),
		category: trainer.CategoryError,
		reason:   trainer.FailureEvicted,
	}
	rejected = &event{
		name:     "kubelet rejection",
		category: trainer.CategoryNodeFault,
		reason:   "UnexpectedAdmissionError",
	}
	deleted = &event{
		name:     "pod deletion",
		exit:     exit{code: 143},
		inject:   deleteByUser,
		category: trainer.CategoryDisruption,
		reason:   trainer.FailureDeleted,
	}
	// The other rank hangs, because the node drops packets.
	nodeLost = &event{
		name:     "lost node",
		inject:   func(_ fixture, victim *corev1.Pod, _ exit) { kubelet.disconnect(victim.Spec.NodeName) },
		category: trainer.CategoryDisruption,
		reason:   trainer.FailureNodeLost,
	}
	finishedEarly = &event{
		name:   "early finish",
		inject: func(_ fixture, victim *corev1.Pod, _ exit) { finishTraining([]*corev1.Pod{victim}) },
	}

	events = []*event{
		crashed, oomKilled, evicted0, evicted143, evictedLate, shutdown0, shutdown143, pressure0, pressure137, rejected, deleted,
		nodeLost, finishedEarly,
	}
	// failuresOfThePod are the events in which the victim fails by itself.
	failuresOfThePod = []*event{crashed, oomKilled, pressure137, rejected}
	// explainedLate are the events whose reason the kubelet reports seconds after the victim's process has ended.
	explainedLate = []*event{oomKilled, shutdown0, shutdown143, pressure0, pressure137}
)

func exitByItself(_ fixture, victim *corev1.Pod, e exit) {
	kubelet.exitContainer(victim, mainContainer, e)
}

func killedByKubelet(cause podstatus.Cause) func(fixture, *corev1.Pod, exit) {
	return func(_ fixture, victim *corev1.Pod, e exit) { kubelet.kill(victim, e, &cause) }
}

func deleteByUser(f fixture, victim *corev1.Pod, e exit) {
	kubelet.worker(victim).onSIGTERM.Store(&e)
	harness.Must(f.t, env.Core.CoreV1().Pods(f.namespace).Delete(f.t.Context(), victim.Name, metav1.DeleteOptions{}))
}

func eventNames() []string {
	var names []string
	for _, e := range events {
		names = append(names, e.name)
	}
	return names
}

func allEventsExcept(excluded ...*event) []*event {
	return slices.DeleteFunc(slices.Clone(events), func(e *event) bool { return slices.Contains(excluded, e) })
}

var shapes = []shape{
	{
		name:               "Trainer torch",
		runtime:            torchRuntime,
		options:            []runtimeOption{withTrainerDefaults, withRestartsInPlace},
		victim:             1,
		victimPrefix:       "a-node-0-1-",
		peerError:          &connectionError,
		handledByJob:       allEventsExcept(evicted0, shutdown0, pressure0),
		countedAsSuccess:   []*event{shutdown0, pressure0},
		alwaysWithLimit:    []*event{crashed, shutdown0},
		alwaysWithoutLimit: []*event{evicted0, shutdown0, oomKilled, nodeLost},
	},
	{
		name:               "Trainer MPI worker",
		runtime:            mpiRuntime,
		options:            []runtimeOption{withTrainerDefaults},
		victim:             1,
		victimPrefix:       "a-node-0-0-",
		peerError:          &mpirunError,
		handledByJob:       failuresOfThePod,
		alwaysWithLimit:    []*event{evicted143},
		alwaysWithoutLimit: []*event{evicted0},
	},
	{
		name:               "torch",
		runtime:            torchRuntime,
		victim:             1,
		victimPrefix:       "a-node-0-1-",
		peerError:          &connectionError,
		countedAsSuccess:   []*event{shutdown0, pressure0},
		alwaysWithLimit:    events,
		alwaysWithoutLimit: []*event{shutdown143, nodeLost},
	},
	{
		name:               "elastic rank 1",
		runtime:            elasticRuntime,
		victim:             1,
		victimPrefix:       "a-node-0-1-",
		handledByJob:       events,
		alwaysWithLimit:    []*event{crashed, shutdown0, nodeLost},
		alwaysWithoutLimit: []*event{pressure137},
	},
	{
		name:               "elastic rank 0",
		runtime:            elasticRuntime,
		victim:             0,
		victimPrefix:       "a-node-0-0-",
		peerError:          &rendezvousError,
		countedAsSuccess:   []*event{shutdown0, pressure0},
		alwaysWithLimit:    []*event{evicted0, shutdown143, finishedEarly},
		alwaysWithoutLimit: []*event{deleted},
	},
	{
		name:               "MPI worker",
		runtime:            mpiRuntime,
		victim:             1,
		victimPrefix:       "a-node-0-0-",
		peerError:          &mpirunError,
		alwaysWithLimit:    []*event{shutdown0, deleted},
		alwaysWithoutLimit: []*event{rejected},
	},
	{
		name:               "MPI launcher",
		runtime:            mpiRuntime,
		victim:             0,
		victimPrefix:       "a-launcher-0-0-",
		relaysOutput:       true,
		countedAsSuccess:   []*event{shutdown0, pressure0},
		alwaysWithLimit:    []*event{crashed, shutdown0, finishedEarly},
		alwaysWithoutLimit: []*event{pressure0},
	},
	{
		name:               "initializers",
		runtime:            torchRuntime,
		options:            []runtimeOption{withInitializers},
		victim:             1,
		victimPrefix:       "a-node-0-1-",
		peerError:          &connectionError,
		countedAsSuccess:   []*event{shutdown0, pressure0},
		alwaysWithLimit:    []*event{rejected},
		alwaysWithoutLimit: []*event{evicted143},
	},
	{
		name:               "sidecar",
		runtime:            torchRuntime,
		options:            []runtimeOption{withSidecar},
		victim:             1,
		victimPrefix:       "a-node-0-1-",
		peerError:          &connectionError,
		countedAsSuccess:   []*event{shutdown0, pressure0},
		alwaysWithLimit:    []*event{shutdown0},
		alwaysWithoutLimit: []*event{finishedEarly},
	},
	{
		name:               "second container",
		runtime:            torchRuntime,
		options:            []runtimeOption{withSecondContainer},
		victim:             1,
		victimPrefix:       "a-node-0-1-",
		peerError:          &connectionError,
		countedAsSuccess:   []*event{shutdown0, pressure0},
		alwaysWithLimit:    []*event{oomKilled},
		alwaysWithoutLimit: []*event{crashed},
	},
	{
		name:               "podFailurePolicy Ignore",
		runtime:            torchRuntime,
		options:            []runtimeOption{withIgnoredDisruptions},
		victim:             1,
		victimPrefix:       "a-node-0-1-",
		peerError:          &connectionError,
		countedAsSuccess:   []*event{evicted0, shutdown0, pressure0},
		waitsForLostPod:    true,
		alwaysWithLimit:    []*event{evicted0, shutdown0, nodeLost},
		alwaysWithoutLimit: []*event{evictedLate},
	},
	{
		name:               "JobSet RestartJob",
		runtime:            torchRuntime,
		options:            []runtimeOption{withJobRestarts},
		victim:             1,
		victimPrefix:       "a-node-0-1-",
		peerError:          &connectionError,
		rejectsLimit:       true,
		alwaysWithoutLimit: []*event{evicted0},
	},
}

func withInitializers(runtime *trainer.ClusterTrainingRuntime) {
	jobs := &runtime.Spec.Template.Spec.ReplicatedJobs
	for _, step := range []string{trainer.StepDatasetInitializer, trainer.StepModelInitializer} {
		node := &(*jobs)[len(*jobs)-1]
		node.DependsOn = append(node.DependsOn, jobset.DependsOn{Name: step, Status: jobset.DependencyComplete})
		*jobs = slices.Insert(*jobs, 0, builders.ReplicatedJob(step, step, step))
	}
}

func withSidecar(runtime *trainer.ClusterTrainingRuntime) {
	trainingPodTemplates(runtime)[0].Spec.InitContainers = []corev1.Container{{
		Name:          "proxy",
		Image:         "proxy:test",
		RestartPolicy: new(corev1.ContainerRestartPolicyAlways),
	}}
}

func withIgnoredDisruptions(runtime *trainer.ClusterTrainingRuntime) {
	job := &runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec
	job.BackoffLimit = nil
	job.PodFailurePolicy = &batchv1.PodFailurePolicy{Rules: []batchv1.PodFailurePolicyRule{{
		Action:          batchv1.PodFailurePolicyActionIgnore,
		OnPodConditions: []batchv1.PodFailurePolicyOnPodConditionsPattern{{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue}},
	}}}
}

func withJobRestarts(runtime *trainer.ClusterTrainingRuntime) {
	runtime.Spec.Template.Spec.FailurePolicy = &jobset.FailurePolicy{
		Rules: []jobset.FailurePolicyRule{{Name: "restartJob", Action: jobset.RestartJobAndIgnoreMaxRestarts}},
	}
}
