package webhook

import (
	"context"
	"fmt"
	"slices"
	"strings"

	admissionv1 "k8s.io/api/admission/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/klog/v2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/trainjob"
)

// maxRequeuedNames is the number of TrainJobs that a warning names.
const maxRequeuedNames = 5

// requeueWebhook warns about a runtime update that makes Kueue requeue running TrainJobs. It is separate from validation so
// that the API server can ignore its failures, and can call it for the Helm chart's runtimes, which are not validated.
type requeueWebhook struct {
	Config
}

// warn allows every update of a runtime.
func (w *requeueWebhook) warn(ctx context.Context, request *admissionv1.AdmissionRequest) (admissionv1.AdmissionResponse, error) {
	var response admissionv1.AdmissionResponse
	kind, err := runtimeKind(request)
	if err != nil {
		return response, err
	}

	old, oldErr := decodeObject[trainer.TrainingRuntime](request.OldObject.Raw, "oldObject", kind, request.Namespace)
	updated, err := decodeObject[trainer.TrainingRuntime](request.Object.Raw, "object", kind, request.Namespace)
	if oldErr != nil || err != nil {
		return response, nil
	}

	var requeued []string
	for _, job := range w.listAdmitted(kind, old) {
		if ctx.Err() != nil {
			return response, nil // The API server has stopped waiting.
		}
		if render.KueueRequeues(job, &old.Spec, &updated.Spec) {
			requeued = append(requeued, klog.KObj(job).String())
		}
	}
	if len(requeued) == 0 {
		return response, nil
	}

	slices.Sort(requeued)
	names := strings.Join(requeued[:min(len(requeued), maxRequeuedNames)], ", ")
	if len(requeued) > maxRequeuedNames {
		names += ", ..."
	}
	klog.FromContext(ctx).Info("Runtime update would make Kueue requeue TrainJobs",
		"runtimeKind", kind, "runtime", klog.KObj(old), "count", len(requeued), "trainJobs", names)

	// A tenant can read a ClusterTrainingRuntime, and so can forge this request unless the server authenticates its clients.
	if kind == trainer.ClusterTrainingRuntimeKind && !w.AuthenticatesClients {
		names = "named in the controller's log"
	}

	response.Warnings = []string{fmt.Sprintf("%s %s: this change makes Kueue stop and requeue %d running TrainJob(s) (%s); "+
		"to keep them running, publish the change under a new runtime name", kind, old.Name, len(requeued), names)}
	return response, nil
}

// listAdmitted returns the cached TrainJobs that use a runtime and that Kueue has admitted.
func (w *requeueWebhook) listAdmitted(kind string, runtime *trainer.TrainingRuntime) []*trainer.TrainJob {
	var namespace string
	if kind == trainer.TrainingRuntimeKind {
		// A client that does not know the runtime's UID must not learn about the TrainJobs in its namespace.
		cached, err := w.Runtimes.TrainingRuntimes(runtime.Namespace).Get(runtime.Name)
		if err != nil || cached.UID != runtime.UID {
			return nil
		}
		namespace = cached.Namespace
	}

	jobs, _ := w.TrainJobs.TrainJobs(namespace).List(labels.Everything()) // A lister's List does not fail.
	return slices.DeleteFunc(jobs, func(job *trainer.TrainJob) bool {
		usesRuntime := job.Spec.RuntimeRef.Name == runtime.Name && trainjob.RuntimeKind(job) == trainer.Kind(kind)
		isAdmitted := trainjob.IsQueued(job) && !trainjob.IsSuspended(job)
		return !usesRuntime || !isAdmitted || trainjob.IsFinished(job) || trainjob.IsBeingDeleted(job)
	})
}
