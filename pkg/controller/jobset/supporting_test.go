package jobset

import (
	"errors"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/pending"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

func TestSyncHandlerSupportingObjects(t *testing.T) {
	const name, createConfigMap, createSecret = "a-mpi-hostfile", "create configmaps", "create secrets"
	// hostfile returns an outdated hostfile for the TrainJob.
	hostfile := func(opts ...func(*corev1.ConfigMap)) *corev1.ConfigMap {
		return applyOptions(&corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{
				Namespace:       key.Namespace,
				Name:            name,
				Labels:          map[string]string{trainer.LabelTrainJobName: "a"},
				OwnerReferences: []metav1.OwnerReference{trainjob.OwnerReference(builders.TrainJob("a"))},
			},
			Data: map[string]string{"hostfile": "outdated"},
		}, opts...)
	}
	unlabeled := func(cm *corev1.ConfigMap) { cm.Labels = nil }

	runWithFixture(t, "creates supporting objects before the JobSet", func(t *testing.T, f *fixture) {
		f.createTrainJob(withGang(builders.MPISpec()))
		f.sync("create workloads", "create podgroups", createConfigMap, createSecret, createJobSet, writeStatus)
		f.sync()
	})

	for _, requests := range [][]string{{"create workloads"}, {"create workloads", "create podgroups", createConfigMap},
		{"create workloads", "create podgroups", createConfigMap, createSecret}} {
		rejected := requests[len(requests)-1]
		runWithFixture(t, "does not create the JobSet if the API server rejects "+rejected, func(t *testing.T, f *fixture) {
			f.createTrainJob(withGang(builders.MPISpec()))
			f.Fail(rejected, ct.ErrQuota)
			f.expectSyncError(append(requests, writeStatus)...)
			f.expectState("Pending/CreationFailed", "exceeded quota")
		})
	}

	runWithFixture(t, "updates and labels an existing ConfigMap", func(t *testing.T, f *fixture) {
		f.createTrainJob(builders.MPISpec())
		f.Set(hostfile(unlabeled))
		f.sync(createConfigMap, "get configmaps", "patch configmaps", createSecret, createJobSet, writeStatus)
		ct.ExpectContains(t, f.configMap(name).Data["hostfile"], "a-node-0-0")
		ct.Expect(t, "label", "a", f.configMap(name).Labels[trainer.LabelTrainJobName])
	})

	runWithFixture(t, "does not use a ConfigMap that has changed or is being deleted", func(t *testing.T, f *fixture) {
		f.createTrainJob(builders.MPISpec())
		f.Set(hostfile())
		f.SetLive(hostfile(func(cm *corev1.ConfigMap) { cm.DeletionTimestamp = &metav1.Time{Time: builders.Epoch} }))
		f.expectStaleSync("patch configmaps")
		f.expectStaleSync()
	})

	runWithFixture(t, "does not modify a ConfigMap with another owner", func(t *testing.T, f *fixture) {
		f.createTrainJob(builders.MPISpec())
		f.Set(hostfile(func(cm *corev1.ConfigMap) { cm.OwnerReferences = nil }))
		f.expectSyncError(writeStatus)
		f.expectState("Pending/JobSetConflict", name)
	})

	runWithFixture(t, "recreates missing objects before resuming", func(t *testing.T, f *fixture) {
		f.setupSuspended(builders.MPISpec())
		f.Delete(hostfile())
		f.editJob(builders.Suspend(false))
		f.Fail(createConfigMap, ct.ErrQuota)
		f.expectSyncError(getJob, createConfigMap, writeStatus)
		f.Fail(createConfigMap, nil)
		f.sync(getJob, createConfigMap, createSecret, patchJobSet, writeStatus)
	})

	runWithFixture(t, "does not update existing objects on resume", func(t *testing.T, f *fixture) {
		f.setupSuspended(builders.MPISpec())
		f.Set(hostfile(unlabeled))
		f.editJob(builders.Suspend(false))
		f.Fail(patchJobSet, ct.ErrUnavailable)
		f.expectSyncError(getJob, createConfigMap, "get configmaps", "patch configmaps", createSecret, patchJobSet, writeStatus)
		f.expectSyncError(getJob, createSecret, patchJobSet)
		ct.Expect(t, "hostfile", "outdated", f.configMap(name).Data["hostfile"])
	})
}

func (f *fixture) podGroup() *unstructured.Unstructured {
	group := &unstructured.Unstructured{}
	group.SetAPIVersion("scheduling.k8s.io/v1beta1")
	group.SetKind("PodGroup")
	group.SetNamespace(key.Namespace)
	group.SetName("a-a-uid")
	return ct.Live(f.Fixture, group)
}

// podGroupUIDs returns the UIDs of the TrainJob's cached PodGroups.
func (f *fixture) podGroupUIDs() sets.Set[types.UID] {
	uids := sets.New[types.UID]()
	for _, obj := range f.c.gangs.List(f.T.Context(), f.job(), nil) {
		if obj.Kind.Kind == "PodGroup" {
			uids.Insert(obj.UID)
		}
	}
	return uids
}

// markGangUnschedulable sets the status that kube-scheduler reports for an unschedulable PodGroup.
func markGangUnschedulable(group *unstructured.Unstructured) {
	group.Object["status"] = map[string]any{"conditions": []any{map[string]any{
		"type": "PodGroupInitiallyScheduled", "status": "False", "reason": "Unschedulable", "message": "no capacity",
	}}}
}

func TestSyncHandlerGang(t *testing.T) {
	runWithFixture(t, "excludes succeeded pods from minCount", func(t *testing.T, f *fixture) {
		expectMinCount := func(want int64) {
			t.Helper()
			got, _, _ := unstructured.NestedInt64(f.podGroup().Object, "spec", "schedulingPolicy", "gang", "minCount")
			ct.Expect(t, "minCount", want, got)
		}
		f.setupRunning(withGang(builders.TorchSpec()), withNumNodes(4))
		js := f.jobSet()
		f.Set(
			builders.Job(js, "node", withSucceededPods(1)),
			builders.Job(js, "initializer", withSucceededPods(1)),
			builders.Pod(js, "scheduled"),
			builders.Pod(js, "terminated", builders.MarkUnschedulable(""), builders.Phase(corev1.PodSucceeded)),
		)
		f.sync(writeStatus) // The ready pod sets status.training. minCount is unchanged, because no pod is unscheduled.

		f.Set(builders.Pod(js, "replacement", builders.MarkUnschedulable("")))
		f.Step(pending.GracePeriod)
		f.Fail("patch podgroups", ct.ErrQuota)
		f.expectSyncError("patch podgroups")
		f.Fail("patch podgroups", nil)
		f.sync("patch podgroups")
		expectMinCount(3)
		f.sync()

		f.Set(builders.Job(js, "node", withSucceededPods(1), func(job *batchv1.Job) { job.DeletionTimestamp = &metav1.Time{Time: builders.Epoch} }))
		f.sync("patch podgroups")
		expectMinCount(4)

		f.Set(builders.Job(js, "node", withSucceededPods(1)))
		f.editJobSet(func(js *jobset.JobSet) { js.Status.Restarts = 1 })
		f.sync(writeStatus) // The Job belongs to the previous attempt.
	})

	runWithFixture(t, "deletes the PodGroup and Workload when the TrainJob finishes", func(t *testing.T, f *fixture) {
		f.setupRunning(withGang(builders.TorchSpec()))
		f.editJobSet(builders.MarkFinished(jobset.JobSetFailed, "FailedJobs", ""))
		f.sync(writeStatus)
		f.Fail("delete podgroups", ct.ErrUnavailable)
		f.expectSyncError("delete podgroups")
		f.Fail("delete podgroups", nil)
		f.sync("delete podgroups", "delete workloads")
		f.sync()
	})

	runWithFixture(t, "relies on garbage collection when the TrainJob is deleted", func(t *testing.T, f *fixture) {
		f.setupRunning(withGang(builders.TorchSpec()))
		f.editJob(builders.State(trainer.TrainJobFailed, "FailedJobs", builders.Epoch), builders.MarkDeleted())
		f.sync()
	})
}

// sharedClaimSpec returns a runtime whose PodGroup has a resource claim.
func sharedClaimSpec() trainer.TrainingRuntimeSpec {
	claims := []corev1.PodResourceClaim{{Name: "slice", ResourceClaimTemplateName: new("slice")}}
	spec := builders.TorchSpec()
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.ResourceClaims = claims
	spec.Scheduling = &trainer.Scheduling{ReplicatedJobs: []trainer.ReplicatedJobScheduling{
		{TargetReplicatedJobs: []string{"node"}, Job: &trainer.JobScheduling{ResourceClaims: claims}},
	}}
	return spec
}

func TestReleaseGangResources(t *testing.T) {
	const deletePodGroup = "delete podgroups"
	// settle syncs until the controller has handled a change, and checks how many PodGroups it deleted and created.
	settle := func(f *fixture, wantDeleted, wantCreated int) {
		f.T.Helper()
		before := f.podGroupUIDs()
		f.syncAndReset()
		after := f.podGroupUIDs()
		ct.Expect(f.T, "deleted PodGroups", wantDeleted, before.Difference(after).Len())
		ct.Expect(f.T, "created PodGroups", wantCreated, after.Difference(before).Len())
	}
	// suspend suspends a TrainJob, and returns its pod, which is still terminating.
	suspend := func(f *fixture) *corev1.Pod {
		f.setupRunning(sharedClaimSpec())
		pod := builders.Pod(f.jobSet(), "p0", builders.MarkTerminating(f.Clock.Now().Add(time.Minute)))
		f.Set(pod)
		f.editJob(builders.Suspend(true))
		settle(f, 0, 0)
		f.editJobSet(withSuspendedJobs)
		settle(f, 0, 0)
		return pod
	}

	runWithFixture(t, "frees the devices once the pods have terminated, until the TrainJob resumes", func(t *testing.T, f *fixture) {
		f.Delete(suspend(f))
		f.sync(getJobSet, deletePodGroup)
		f.sync()

		f.editJob(builders.Suspend(false))
		settle(f, 0, 1)
		ct.Expect(t, "spec.suspend of the JobSet", false, trainjob.JobSetSuspended(f.jobSet()))
	})

	runWithFixture(t, "resumes with the PodGroup that a lost pod holds", func(t *testing.T, f *fixture) {
		suspend(f)
		f.Step(time.Hour)
		settle(f, 0, 0)

		f.editJob(builders.Suspend(false))
		settle(f, 0, 0)
		ct.Expect(t, "spec.suspend of the JobSet", false, trainjob.JobSetSuspended(f.jobSet()))
	})

	runWithFixture(t, "keeps the PodGroup of a JobSet that has resumed since it was cached", func(t *testing.T, f *fixture) {
		f.Delete(suspend(f))
		f.SetLive(applyOptions(f.jobSet(), func(js *jobset.JobSet) {
			js.Spec.Suspend = new(false)
			js.Generation++
		}))
		f.expectStaleSync(getJobSet)
	})

	runWithFixture(t, "frees the devices of a TrainJob that is suspended between two attempts", func(t *testing.T, f *fixture) {
		f.setupPending(sharedClaimSpec(), withBackoffLimit, withNumNodes(2))
		f.startPods()
		f.failJobSet(f.exited(1))
		f.sync(confirmedWrite...)
		f.sync(deleteJobSet)

		f.editJob(builders.Suspend(true))
		settle(f, 1, 0)
	})

	runWithFixture(t, "creates no PodGroup for a TrainJob that starts suspended", func(t *testing.T, f *fixture) {
		f.createTrainJob(sharedClaimSpec(), builders.Suspend(true))
		f.sync(writeStatus)
		f.sync()
	})

	runWithFixture(t, "keeps a PodGroup without claims", func(t *testing.T, f *fixture) {
		f.setupSuspended(withGang(builders.TorchSpec()))
		ct.Expect(t, "PodGroups", 1, f.podGroupUIDs().Len())
	})
}

func TestSyncHandlerProgress(t *testing.T) {
	server := func(bundle string) *ProgressServer {
		return &ProgressServer{URL: "https://progress", CABundle: func() string { return bundle }}
	}

	runWithFixture(t, "creates the CA bundle before the JobSet and updates it on rotation", func(t *testing.T, f *fixture) {
		f.c.progress = server("first")
		f.createTrainJob(builders.TorchSpec())
		f.Fail("create configmaps", apierrors.NewForbidden(corev1.Resource("configmaps"), "a", errors.New("denied by a policy")))
		f.expectSyncError("create configmaps", writeStatus)
		f.Fail("create configmaps", nil)
		f.sync("create configmaps", createJobSet, writeStatus)
		f.sync()
		f.c.progress = server("second")
		f.sync("patch configmaps")
		ct.Expect(t, "data", render.CABundleConfigMap(f.job(), "second").Data, f.configMap(render.CABundleConfigMapName("a")).Data)

		f.c.progress = server("third")
		f.editJob(builders.MarkDeleted())
		f.sync()
	})

	runWithFixture(t, "starts without the CA bundle if the quota is full", func(t *testing.T, f *fixture) {
		f.c.progress = server("first")
		f.createTrainJob(builders.TorchSpec())
		f.Fail("create configmaps", ct.ErrQuota)
		f.sync("create configmaps", createJobSet, writeStatus)
		f.expectSyncError("create configmaps")
		f.expectSyncError("create configmaps")
		f.ExpectEvents("Normal JobSetCreated", "Warning QuotaExceeded The pods cannot report progress")

		f.Fail("create configmaps", nil)
		f.sync("create configmaps")
	})

	runWithFixture(t, "skips the CA bundle for a JobSet without progress reporting", func(t *testing.T, f *fixture) {
		f.setupRunning(builders.TorchSpec())
		f.c.progress = server("first")
		f.sync()
	})
}

func TestFullSecretQuota(t *testing.T) {
	const createSecret = "create secrets"

	runWithFixture(t, "blocks the first start", func(t *testing.T, f *fixture) {
		f.createTrainJob(builders.MPISpec())
		f.Fail(createSecret, ct.ErrQuota)
		f.expectSyncError("create configmaps", createSecret, writeStatus)
		f.expectState("Pending/CreationFailed", "exceeded quota")
	})

	runWithFixture(t, "does not block a TrainJob whose own Secret has filled it", func(t *testing.T, f *fixture) {
		f.createTrainJob(builders.MPISpec())
		f.Fail(createJobSet, ct.ErrQuota)
		f.expectSyncError("create configmaps", createSecret, createJobSet, writeStatus)

		f.Fail(createJobSet, nil)
		f.Fail(createSecret, ct.ErrQuota)
		f.sync(createSecret, createJobSet, writeStatus)
	})

	runWithFixture(t, "does not block a TrainJob that has started", func(t *testing.T, f *fixture) {
		f.setupRunning(builders.MPISpec())
		f.Delete(f.jobSet())
		f.restart()
		f.Fail(createSecret, ct.ErrQuota)
		f.sync(getJob, getSnapshot, createSecret, createJobSet, writeStatus)
	})
}
