package jobset

import (
	"errors"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
	"github.com/trainjob/controller/test/util/podstatus"
)

// gatedSpec returns a runtime with a backoffLimit whose upload has an init container.
func gatedSpec() trainer.TrainingRuntimeSpec {
	upload := builders.ReplicatedJob("upload", "", "upload")
	upload.DependsOn = []jobset.DependsOn{{Name: "node", Status: jobset.DependencyComplete}}
	upload.Template.Spec.Template.Spec.InitContainers = []corev1.Container{{Name: "export", Image: "export"}}

	spec := builders.TorchSpec()
	spec.RunPolicy = &trainer.RunPolicy{BackoffLimit: new(int32(10))}
	spec.Template.Spec.ReplicatedJobs = append(spec.Template.Spec.ReplicatedJobs, upload)

	return spec
}

func (f *fixture) gate() *corev1.ConfigMap { return f.configMap(trainjob.GateName(f.job())) }

// expectHeld checks which containers of the JobSet require a ConfigMap key that does not exist.
func (f *fixture) expectHeld(want ...string) {
	f.T.Helper()
	var held []string
	for _, rjob := range f.jobSet().Spec.ReplicatedJobs {
		pod := &rjob.Template.Spec.Template.Spec
		for _, container := range slices.Concat(pod.InitContainers, pod.Containers) {
			for _, env := range container.Env {
				if env.ValueFrom == nil || env.ValueFrom.ConfigMapKeyRef == nil {
					continue
				}
				ref := env.ValueFrom.ConfigMapKeyRef
				if cm := f.configMap(ref.Name); cm == nil || cm.Data[ref.Key] == "" {
					held = append(held, container.Name)
				}
			}
		}
	}
	ct.Expect(f.T, "held containers", want, held)
}

func TestGate(t *testing.T) {
	const create, patch = "create configmaps", "patch configmaps"

	// recordTraining lets training succeed, and runs the one sync that records that.
	recordTraining := func(f *fixture) {
		f.finishStep("node")
		_, err := f.c.syncHandler(f.T.Context(), key)
		f.Must(err)
		f.SyncCaches()
		f.Requests()
		f.Events()
		ct.Expect(f.T, "finished steps", []string{"node"}, f.job().Status.FinishedSteps.ReplicatedJobs)
	}
	trainingHasSucceeded := builders.Jobs(jobset.ReplicatedJobStatus{Name: "node", Succeeded: 1}, builders.ActiveStatus("upload"))

	runWithFixture(t, "is created before the JobSet, and opens after the status has recorded training", func(_ *testing.T, f *fixture) {
		f.createTrainJob(gatedSpec())
		f.sync(create, createJobSet, writeStatus)
		f.sync()
		f.expectHeld("export", "upload")

		recordTraining(f)
		f.expectHeld("export", "upload")
		f.sync(patch)
		f.expectHeld()
		f.sync()
		f.ExpectEvents()
	})

	runWithFixture(t, "stays closed after a false success", func(_ *testing.T, f *fixture) {
		f.setupRunning(gatedSpec())
		f.Fail(patch, errors.New("the gate must not change"))
		f.finishStep("node", stoppedByShutdown)
		f.syncAndReset()

		ct.Expect(f.T, "restarts", 1, f.job().Status.Restarts)
		ct.Expect(f.T, "gate", gateClosed, stateOfGate(f.gate()))
	})

	runWithFixture(t, "closes if the record of training is retracted", func(_ *testing.T, f *fixture) {
		f.setupRunning(gatedSpec())
		f.Set(applyOptions(f.gate(), func(cm *corev1.ConfigMap) { cm.Data = map[string]string{trainjob.GateKey: "true"} }))
		f.sync(patch)
		f.expectHeld("export", "upload")
	})

	runWithFixture(t, "is closed for a new JobSet, even if the cache does not show that it is open", func(_ *testing.T, f *fixture) {
		f.setupRunning(gatedSpec())
		f.Delete(f.jobSet())
		f.SetLive(applyOptions(f.gate(), func(cm *corev1.ConfigMap) { cm.Data = map[string]string{trainjob.GateKey: "true"} }))
		f.sync(getJob, getSnapshot, patch, createJobSet, writeStatus)
		f.expectHeld("export", "upload")
	})

	runWithFixture(t, "is recreated if a user deletes it", func(_ *testing.T, f *fixture) {
		f.setupRunning(gatedSpec())
		recordTraining(f)
		f.Delete(f.gate())
		f.sync(create)
		f.expectHeld()
	})

	runWithFixture(t, "opens with a full quota after it has lost its label", func(_ *testing.T, f *fixture) {
		f.setupRunning(gatedSpec())
		recordTraining(f)
		f.Set(applyOptions(f.gate(), func(cm *corev1.ConfigMap) { cm.Labels = nil }))
		f.Fail(create, ct.ErrQuota)
		f.sync(create, patch)
		f.expectHeld()
		f.sync()
	})

	runWithFixture(t, "is omitted if the quota is full", func(_ *testing.T, f *fixture) {
		f.createTrainJob(gatedSpec())
		f.Fail(create, ct.ErrQuota)
		f.sync(create, patch, createJobSet, writeStatus)
		f.sync()

		f.expectHeld()
		f.ExpectEvents(`Warning QuotaExceeded In this attempt, replicated job "upload" can start before`, "Normal JobSetCreated")
	})

	runWithFixture(t, "gets the last place in a quota before the CA bundle", func(t *testing.T, f *fixture) {
		f.c.progress = &ProgressServer{URL: "https://progress", CABundle: func() string { return "bundle" }}
		f.createTrainJob(gatedSpec())
		f.Before(create, func() error {
			f.Fail(create, ct.ErrQuota)
			return nil
		})
		f.sync(create, create, createJobSet, writeStatus)

		ct.Expect(t, "CA bundle", nil, f.configMap(render.CABundleConfigMapName("a")))
		ct.Expect(t, "gate", gateClosed, stateOfGate(f.gate()))
		f.expectHeld("export", "upload")
	})

	runWithFixture(t, "is not added to a JobSet from an earlier release", func(_ *testing.T, f *fixture) {
		f.setupRunning(gatedSpec())
		f.editJobSet(func(js *jobset.JobSet) { delete(js.Annotations, trainjob.AnnotationGate) })
		f.Delete(f.gate())
		f.sync()
		recordTraining(f)
		f.sync()
	})

	runWithFixture(t, "cannot be claimed by the runtime's template", func(t *testing.T, f *fixture) {
		spec := builders.TorchSpec()
		spec.Template.Annotations = map[string]string{trainjob.AnnotationGate: "other"}
		f.setupRunning(spec)
		ct.Expect(t, "annotation", "", f.jobSet().Annotations[trainjob.AnnotationGate])
	})

	runWithFixture(t, "is named in the status while the pod watch is behind", func(_ *testing.T, f *fixture) {
		f.setupRunning(gatedSpec())
		f.finishStep("node")
		f.Set(builders.Pod(f.jobSet(), "node"))
		f.editJobSet(trainingHasSucceeded)
		f.syncAndReset()
		f.Step(podWatchTimeout)
		f.syncAndReset()

		f.expectState("Running/PodsReady", `Replicated job "upload" waits for the controller to confirm`)
		f.expectHeld("export", "upload")
	})

	runWithFixture(t, "is named in the status and an event if it cannot be opened", func(t *testing.T, f *fixture) {
		f.setupRunning(gatedSpec())
		f.Step(slowWaitTimeout)
		recordTraining(f)

		pod := builders.Pod(f.jobSet(), "upload")
		pod.Labels[jobset.ReplicatedJobNameKey] = "upload"
		pod.Spec.Containers = []corev1.Container{{Name: "upload"}}
		pod.Status = corev1.PodStatus{}
		podstatus.LackKey(pod, &corev1.ConfigMapKeySelector{Key: trainjob.GateKey})
		f.Set(pod)
		f.editJobSet(trainingHasSucceeded)
		f.Step(statusUpdateInterval)

		f.Fail(patch, apierrors.NewForbidden(corev1.Resource("configmaps"), "gate", errors.New("denied by a policy")))
		f.expectSyncError(writeStatus, patch)
		f.expectState("Running/WaitingForController", `Pod "upload" is not ready yet: it waits for the controller`)
		f.ExpectEvents("Warning WaitingForController Training has finished, but the next step cannot start yet")
	})
}
