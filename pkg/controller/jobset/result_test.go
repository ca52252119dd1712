package jobset

import (
	"fmt"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/pkg/trainjob/results"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

const resultMessage = "\ntrainjob-metrics/v1 \n" + `{"loss":0.1}`

// succeededPod returns a training pod that has exited with code 0 and a termination message.
func (f *fixture) succeededPod(index int, message string) *corev1.Pod {
	return builders.Pod(f.jobSet(), fmt.Sprint("p", index), f.exited(0), func(pod *corev1.Pod) {
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, batchv1.JobCompletionIndexAnnotation, fmt.Sprint(index))
		pod.Status.ContainerStatuses[0].State.Terminated.Message = message
	})
}

func (f *fixture) finishTrainingJob() {
	f.Set(builders.Job(f.jobSet(), "node", withSucceededPods(2), func(job *batchv1.Job) {
		job.Status.Conditions = []batchv1.JobCondition{
			{Type: batchv1.JobSuccessCriteriaMet, Status: corev1.ConditionTrue}, {Type: batchv1.JobComplete, Status: corev1.ConditionTrue},
		}
	}))
	f.editJobSet(builders.Jobs(builders.SucceededStatus("node")))
}

func (f *fixture) completeJobSet() {
	f.finishTrainingJob()
	f.editJobSet(builders.MarkFinished(jobset.JobSetCompleted, "AllJobsCompleted", ""))
}

func (f *fixture) expectResult(want string) {
	f.T.Helper()
	var got []string
	for _, metric := range results.Metrics(f.job().Status.TrainerStatus) {
		got = append(got, fmt.Sprintf("%s=%s from %s %d", metric.Name, metric.Value, metric.Source, metric.Attempt))
	}
	ct.Expect(f.T, "metrics", want, strings.Join(got, ", "))
}

func TestResult(t *testing.T) {
	const recorded = "loss=0.1 from Result 1"

	runWithFixture(t, "needs no write of its own if the pods end together", func(t *testing.T, f *fixture) {
		f.setupTraining()
		f.Set(f.succeededPod(0, resultMessage), f.succeededPod(1, ""))
		f.completeJobSet()
		f.sync(writeStatus)
		f.sync()
		f.expectResult(recorded)
		f.ExpectEvents("Normal Completed")
	})

	runWithFixture(t, "causes no write if there is none", func(t *testing.T, f *fixture) {
		f.setupTraining()
		f.Set(f.succeededPod(0, ""))
		f.sync()
	})

	runWithFixture(t, "is stored with one write as soon as pod 0 has succeeded", func(t *testing.T, f *fixture) {
		f.setupTraining()
		f.Set(f.succeededPod(0, resultMessage))
		f.sync(writeStatus)
		f.expectResult(recorded)
		f.Step(time.Second)
		f.sync()

		f.Set(f.succeededPod(1, "trainjob-metrics/v1\n"+`{"other":1}`))
		f.completeJobSet()
		f.sync(writeStatus)
		f.expectResult(recorded)
		f.ExpectEvents("Normal Completed")
	})

	runWithFixture(t, "an ignored file causes one event", func(t *testing.T, f *fixture) {
		f.setupTraining()
		f.Set(f.succeededPod(0, "trainjob-metrics/v1 metrics.json is ignored\n{}"), f.succeededPod(1, ""))
		f.completeJobSet()
		f.sync(writeStatus)
		f.sync()
		f.expectResult("")
		f.ExpectEvents("Warning MetricsOmitted Pod 0 reports: metrics.json is ignored", "Normal Completed")
	})

	runWithFixture(t, "workers that have trained apart cause one event", func(t *testing.T, f *fixture) {
		f.setupTraining()
		f.Set(f.succeededPod(0, "trainjob-apart/v1\n"+resultMessage), f.succeededPod(1, ""))
		f.completeJobSet()
		f.sync(writeStatus)
		f.sync()
		f.expectResult(recorded)
		f.ExpectEvents("Warning TrainedApart Each process has trained its own model", "Normal Completed")
	})

	for name, opts := range map[string][]builders.TrainJobOption{"without a backoffLimit": nil, "with a backoffLimit": {withBackoffLimit}} {
		storeAndRemovePod := func(f *fixture) {
			f.setupPending(builders.TorchSpec(), append(opts, withNumNodes(2))...)
			f.startPods()
			pod := f.succeededPod(0, resultMessage)
			f.Set(pod)
			f.syncAndReset()
			f.Delete(pod)
			f.restart()
			f.syncAndReset()
			f.expectResult(recorded)
		}

		runWithFixture(t, "outlives pod 0 and the controller "+name, func(t *testing.T, f *fixture) {
			storeAndRemovePod(f)
			f.Set(f.succeededPod(1, ""))
			f.completeJobSet()
			f.syncAndReset()
			ct.Expect(t, "state", trainer.TrainJobComplete, f.job().Status.State)
			f.expectResult(recorded)
		})

		runWithFixture(t, "is discarded if the attempt fails "+name, func(t *testing.T, f *fixture) {
			storeAndRemovePod(f)
			f.Set(builders.Pod(f.jobSet(), "p1", f.exited(1)), f.failingJob())
			f.editJobSet(builders.MarkFinished(jobset.JobSetFailed, "FailedJobs", ""))
			f.syncAndReset()
			f.expectResult("")
		})

		runWithFixture(t, "is discarded if pod 0 trains again "+name, func(t *testing.T, f *fixture) {
			storeAndRemovePod(f)
			f.Set(builders.Pod(f.jobSet(), "p0-again", func(pod *corev1.Pod) {
				metav1.SetMetaDataAnnotation(&pod.ObjectMeta, batchv1.JobCompletionIndexAnnotation, "0")
			}))
			f.syncAndReset()
			f.expectResult("")
		})
	}

	for name, removeIndex := range map[string]func(*corev1.Pod){
		"a NonIndexed Job": func(pod *corev1.Pod) {
			delete(pod.Annotations, batchv1.JobCompletionIndexAnnotation)
			delete(pod.Labels, batchv1.JobCompletionIndexAnnotation)
		},
		"an MPI launcher that is not a node": func(pod *corev1.Pod) {
			delete(pod.Annotations, trainer.AnnotationFirstIndex)
			pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: trainjob.VolumeMPISSH})
		},
	} {
		runWithFixture(t, "can be that of "+name, func(t *testing.T, f *fixture) {
			f.setupTraining()
			pod := f.succeededPod(0, resultMessage)
			removeIndex(pod)
			ct.Expect(t, "index", int32(-1), podinfo.Index(pod))
			f.Set(pod)
			f.syncAndReset()
			f.expectResult(recorded)
		})
	}

	runWithFixture(t, "outlives pod 0", func(t *testing.T, f *fixture) {
		f.setupTraining()
		pod := f.succeededPod(0, resultMessage)
		f.c.updatePod(&podinfo.Pod{}, podinfo.FromPod(pod))
		f.Delete(pod)
		f.Set(f.succeededPod(1, ""))
		f.completeJobSet()
		f.syncAndReset()
		ct.Expect(t, "state", trainer.TrainJobComplete, f.job().Status.State)
		f.expectResult(recorded)
	})

	runWithFixture(t, "of a pod that a suspension has stopped leaves when its successor trains", func(t *testing.T, f *fixture) {
		f.setupTraining()
		stopped := f.succeededPod(0, resultMessage)
		f.c.updatePod(&podinfo.Pod{}, podinfo.FromPod(stopped))
		f.Delete(stopped)
		f.syncAndReset()
		f.expectResult(recorded)

		successor := f.succeededPod(0, "")
		successor.Name, successor.UID = "successor", "successor"
		successor.CreationTimestamp.Time = stopped.CreationTimestamp.Add(time.Minute)
		f.c.updatePod(&podinfo.Pod{}, podinfo.FromPod(successor))
		f.Set(f.succeededPod(1, ""))
		f.completeJobSet()
		f.syncAndReset()
		ct.Expect(t, "state", trainer.TrainJobComplete, f.job().Status.State)
		f.expectResult("")
	})

	runWithFixture(t, "outlives pod 0 if the TrainJob completes at its deadline", func(t *testing.T, f *fixture) {
		f.setupTraining(builders.Deadline(3600))
		f.c.updatePod(&podinfo.Pod{}, podinfo.FromPod(f.succeededPod(0, resultMessage)))
		f.Delete(f.succeededPod(0, resultMessage))
		f.Set(f.succeededPod(1, ""))
		f.completeJobSet()
		f.Step(time.Hour)
		f.syncDeadline()
		ct.Expect(t, "state", trainer.TrainJobComplete, f.job().Status.State)
		f.expectResult(recorded)
	})

	runWithFixture(t, "is not recorded if another pod crashes", func(t *testing.T, f *fixture) {
		f.setupTraining()
		f.Set(f.succeededPod(0, resultMessage), builders.Pod(f.jobSet(), "p1", f.exited(1)), f.failingJob())
		f.editJobSet(builders.MarkFinished(jobset.JobSetFailed, "FailedJobs", ""))
		f.syncAndReset()
		ct.Expect(t, "state", trainer.TrainJobFailed, f.job().Status.State)
		f.expectResult("")
	})

	runWithFixture(t, "does not hide a crash", func(t *testing.T, f *fixture) {
		f.setupTraining()
		crash := `trainjob-hook/v1 {"kind": "Exception", "time": 1, "required": true}` + "\nValueError: x"
		f.Set(f.succeededPod(0, crash+resultMessage), f.succeededPod(1, ""))
		f.completeJobSet()
		f.syncAndReset()
		ct.Expect(t, "state", trainer.TrainJobFailed, f.job().Status.State)
		ct.ExpectContains(t, f.job().Status.LastFailure.Message, "ValueError: x\nIn addition")
		f.expectResult("")
	})

	withUpload := func(f *fixture, opts ...builders.TrainJobOption) {
		spec := builders.TorchSpec()
		upload := builders.ReplicatedJob("upload", "", "upload")
		upload.DependsOn = []jobset.DependsOn{{Name: "node", Status: jobset.DependencyComplete}}
		spec.Template.Spec.ReplicatedJobs = append(spec.Template.Spec.ReplicatedJobs, upload)
		f.setupPending(spec, append(opts, withNumNodes(2))...)
		f.startPods()

		pods := []ct.Object{f.succeededPod(0, resultMessage), f.succeededPod(1, "")}
		f.Set(pods...)
		f.finishTrainingJob()
		f.syncAndReset()
		f.expectResult(recorded)

		f.Delete(pods...)
		f.restart()
		f.syncAndReset()
		f.expectResult(recorded)
	}

	runWithFixture(t, "stays through a later step", func(t *testing.T, f *fixture) {
		withUpload(f, withBackoffLimit)
		f.Delete(builders.Job(f.jobSet(), "node"), f.jobSet())
		f.syncAndReset()
		f.expectResult(recorded)
	})

	runWithFixture(t, "is discarded if JobSet trains again", func(t *testing.T, f *fixture) {
		withUpload(f)
		f.editJobSet(func(js *jobset.JobSet) { js.Status.Restarts = 1 })
		f.startPods()
		f.expectResult("")
	})
}
