package failedpods

import (
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

const eccError = "RuntimeError: CUDA error: uncorrectable ECC error encountered"

var complete = builders.State(trainer.TrainJobComplete, "AllJobsCompleted", builders.Epoch)

// fixture holds a Store, and a cached TrainJob whose JobSet is the first attempt.
type fixture struct {
	*ct.Fixture
	store  *Store
	job    *trainer.TrainJob
	jobSet *jobset.JobSet
}

func runWithFixture(t *testing.T, name string, test func(*testing.T, *fixture)) {
	ct.Run(t, name, func(t *testing.T, f *ct.Fixture) {
		job := builders.TrainJob("a")
		js := builders.JobSet(job)
		js.Labels[trainer.LabelAttempt] = "1"
		js.Spec = builders.InitializerSpec().Template.Spec
		f.Set(job)
		test(t, &fixture{Fixture: f, store: NewStore(f.Config), job: job, jobSet: js})
	})
}

func (f *fixture) add(name string, opts ...builders.PodOption) {
	f.store.Add(podinfo.FromPod(builders.Pod(f.jobSet, name, opts...)), false)
}

// sync returns a Sync that has evaluated the retained pods.
func (f *fixture) sync() Sync {
	return Sync{TrainJob: f.job, JobSet: f.jobSet, Evaluated: f.store.Get(f.job)}
}

func (f *fixture) expectPods(want ...string) {
	f.T.Helper()
	var got []string
	for _, pod := range f.store.Get(f.job) {
		got = append(got, pod.Name)
	}
	ct.Expect(f.T, "retained pods", want, got)
}

func exited(code int32) builders.PodOption {
	return func(pod *corev1.Pod) {
		pod.Spec.RestartPolicy = corev1.RestartPolicyNever
		pod.Status.Phase = corev1.PodFailed
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
			Name:  trainer.ContainerNode,
			State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: code}},
		}}
	}
}

func evicted(pod *corev1.Pod) {
	builders.MarkTerminating(builders.Time(30))(pod)
	pod.Status.Conditions = append(pod.Status.Conditions,
		corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, Reason: "EvictionByEvictionAPI"})
}

// stoppedWithError makes a pod print an error while it is being deleted.
func stoppedWithError(message string) builders.PodOption {
	return func(pod *corev1.Pod) {
		exited(1)(pod)
		builders.MarkTerminating(builders.Time(30))(pod)
		pod.Status.ContainerStatuses[0].State.Terminated.Message = message
	}
}

func label(key, value string) builders.PodOption {
	return func(pod *corev1.Pod) { pod.Labels[key] = value }
}

func TestAdd(t *testing.T) {
	runWithFixture(t, "retains only failed pods, until the TrainJob is deleted", func(t *testing.T, f *fixture) {
		f.add("ready")
		f.add("warned", builders.Preflight(0, "Warning", "SlowDisk", builders.Epoch))
		f.add("crashed", exited(1))
		f.expectPods("crashed")
		f.store.Forget(cache.MetaObjectToName(f.job))
		f.expectPods()
	})

	runWithFixture(t, "does not modify the cached pod", func(t *testing.T, f *fixture) {
		pod := podinfo.FromPod(builders.Pod(f.jobSet, "p0", exited(1)))
		f.store.Add(pod, true)
		ct.Expect(t, "InWatchOrder of the retained pod", true, f.store.Get(f.job)[0].InWatchOrder)
		ct.Expect(t, "InWatchOrder of the cached pod", false, pod.InWatchOrder)
	})

	for name, opt := range map[string]builders.TrainJobOption{
		"has finished":             complete,
		"has an external runtime":  builders.ExternalRuntime("example.com", "Slurm", "big"),
		"is managed by MultiKueue": builders.ManagedBy("kueue.x-k8s.io/multikueue"),
	} {
		runWithFixture(t, "ignores a TrainJob that "+name, func(t *testing.T, f *fixture) {
			f.Set(builders.TrainJob("a", opt))
			f.add("p0", exited(1))
			f.expectPods()
		})
	}

	runWithFixture(t, "the errors of many ranks do not displace an eviction", func(t *testing.T, f *fixture) {
		for i := range 2 * maxPerTrainJob {
			f.add(fmt.Sprint("p", i), exited(1))
		}
		f.add("evicted", evicted)
		pods := f.store.Get(f.job)
		ct.Expect(t, "number of pods", maxPerKind+1, len(pods))
		ct.Expect(t, "last pod", "evicted", pods[len(pods)-1].Name)
	})

	runWithFixture(t, "the errors of many stopped pods do not displace a node fault", func(t *testing.T, f *fixture) {
		for i := range 2 * maxPerKind {
			f.add(fmt.Sprint("p", i), stoppedWithError("KeyError: 1"))
		}
		f.add("faulty", stoppedWithError(eccError))
		pods := f.store.Get(f.job)
		ct.Expect(t, "last pod", "faulty", pods[len(pods)-1].Name)
	})

	runWithFixture(t, "limits the pods that name other JobSets", func(t *testing.T, f *fixture) {
		for i := range 2 * maxPerTrainJob {
			f.jobSet.UID = types.UID(fmt.Sprint("forged-", i))
			f.add("p0", exited(1))
		}
		ct.Expect(t, "number of pods", maxPerTrainJob, len(f.store.Get(f.job)))
	})
}

func TestRelease(t *testing.T) {
	runWithFixture(t, "keeps a pod that was added during the sync", func(t *testing.T, f *fixture) {
		f.add("evaluated", exited(1))
		sync := f.sync()
		f.add("later", exited(1))
		f.store.Release(sync)
		f.expectPods("later")
	})

	runWithFixture(t, "keeps the latest disruption of a step until the attempt ends", func(t *testing.T, f *fixture) {
		initializer := label(jobset.ReplicatedJobNameKey, trainer.StepDatasetInitializer)
		f.add("first", initializer, evicted)
		f.add("second", initializer, evicted)
		f.add("crashed", initializer, exited(1))
		f.add("trainer", evicted)
		f.store.Release(f.sync())
		f.expectPods("second")

		f.job.Status.Restarts = 1
		f.jobSet = nil
		f.store.Release(f.sync())
		f.expectPods()
	})

	runWithFixture(t, "keeps the node fault of a stopped pod until the attempt ends", func(t *testing.T, f *fixture) {
		f.add("evicted", evicted)
		f.add("faulty", stoppedWithError(eccError))
		f.add("crashed", stoppedWithError("KeyError: 1"))
		f.store.Release(f.sync())
		f.expectPods("faulty")

		f.job.Status.Restarts = 1
		f.jobSet = nil
		f.store.Release(f.sync())
		f.expectPods()
	})

	runWithFixture(t, "drops the node fault of a stopped pod of an elastic TrainJob", func(t *testing.T, f *fixture) {
		trainjob.SetElasticBounds(f.jobSet, 1, 2)
		f.add("faulty", stoppedWithError(eccError))
		f.store.Release(f.sync())
		f.expectPods()
	})

	runWithFixture(t, "keeps an interrupted pod until its Job is cached", func(t *testing.T, f *fixture) {
		f.add("p0", exited(0), evicted)
		sync := f.sync()
		f.store.Release(sync)
		f.expectPods("p0")

		sync.Jobs = []*podinfo.Job{podinfo.FromJob(builders.Job(f.jobSet, "node"))}
		f.store.Release(sync)
		f.expectPods()
	})

	// The pod belongs to the second attempt. Each case changes what the sync has observed.
	otherJobSet := func(created int) func(*Sync) {
		return func(s *Sync) {
			s.JobSet.UID = "other"
			s.JobSet.CreationTimestamp = metav1.NewTime(builders.Time(created))
		}
	}
	for name, tc := range map[string]struct {
		change func(*Sync)
		want   []string
	}{
		"keeps a pod whose JobSet is not cached": {
			change: func(s *Sync) { s.JobSet = nil },
			want:   []string{"p0"},
		},
		"keeps a pod whose restart is not cached": {
			change: func(s *Sync) { s.JobSet.Labels[trainer.LabelAttempt] = "1" },
			want:   []string{"p0"},
		},
		"keeps a pod that is newer than the cached JobSet": {
			change: otherJobSet(-1),
			want:   []string{"p0"},
		},
		"drops a pod that is older than the cached JobSet": {change: otherJobSet(1)},
		"drops a pod of the cached JobSet":                 {change: func(*Sync) {}},
		"drops a pod of an attempt that has ended": {change: func(s *Sync) {
			s.JobSet = nil
			s.TrainJob.Status.Restarts = 2
		}},
		"drops a pod of a finished TrainJob": {change: func(s *Sync) {
			s.JobSet = nil
			complete(s.TrainJob)
		}},
	} {
		runWithFixture(t, name, func(t *testing.T, f *fixture) {
			f.jobSet.Labels[trainer.LabelAttempt] = "2"
			f.add("p0", exited(1))
			sync := f.sync()
			tc.change(&sync)
			f.store.Release(sync)
			f.expectPods(tc.want...)
		})
	}
}

func TestStart(t *testing.T) {
	// remove makes the running informer deliver a pod and its deletion.
	remove := func(f *fixture, name string, opts ...builders.PodOption) {
		pod := builders.Pod(f.jobSet, name, opts...)
		f.Set(pod)
		f.Delete(pod)
	}

	runWithFixture(t, "adds each recent failure once", func(t *testing.T, f *fixture) {
		f.Start()
		remove(f, "old", exited(1))
		f.Step(time.Second)
		remove(f, "ready")
		remove(f, "removed", exited(1))
		f.Set(builders.Pod(f.jobSet, "updated", evicted))
		f.Set(builders.Pod(f.jobSet, "updated", evicted, exited(143)))
		f.Step(maxEarlyFailureAge - time.Second)
		f.expectPods()

		f.store.Start()
		f.expectPods("removed", "updated", "updated")
	})

	runWithFixture(t, "adds an old failure whose pod has only just been removed", func(t *testing.T, f *fixture) {
		f.Start()
		pod := builders.Pod(f.jobSet, "p0", exited(1))
		f.Set(pod)
		f.Step(maxEarlyFailureAge)
		f.Delete(pod)

		f.store.Start()
		f.expectPods("p0")
	})

	runWithFixture(t, "keeps the order of the watch, ahead of what a handler adds", func(t *testing.T, f *fixture) {
		f.SetLive(builders.Pod(f.jobSet, "listed", exited(1)))
		f.Start()
		remove(f, "watched", evicted)
		f.add("handled", exited(2))
		f.store.Start()

		f.expectPods("listed", "watched", "handled")
		pods := f.store.Get(f.job)
		ct.Expect(t, "in watch order", []bool{false, true}, []bool{pods[0].InWatchOrder, pods[1].InWatchOrder})
	})

	runWithFixture(t, "omits the attempts that the previous leader has ended", func(t *testing.T, f *fixture) {
		f.job.Status.Restarts = 1
		f.Set(f.job)
		f.Start()
		remove(f, "first", exited(1))
		remove(f, "second", exited(1), label(trainer.LabelAttempt, "2"))
		f.store.Start()
		f.expectPods("second")
	})

	runWithFixture(t, "limits the failures while it waits, and collects none afterward", func(t *testing.T, f *fixture) {
		f.Start()
		remove(f, "displaced", evicted)
		for i := range maxEarlyFailures {
			remove(f, fmt.Sprint("p", i), exited(1))
		}
		f.store.Start()
		ct.Expect(t, "first pod", "p0", f.store.Get(f.job)[0].Name)

		remove(f, "later", exited(1))
		ct.Expect(t, "early failures", 0, len(f.store.early.entries))
	})
}
