package jobset

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	batchclient "k8s.io/client-go/kubernetes/typed/batch/v1"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	jobsetclient "sigs.k8s.io/jobset/client-go/clientset/versioned/typed/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/apierror"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/trainjob"
)

// jobSetWriter makes the API calls on JobSets and their child Jobs.
type jobSetWriter struct {
	jobSets jobsetclient.JobSetsGetter
	jobs    batchclient.JobsGetter
}

// get reads a JobSet live.
func (w jobSetWriter) get(ctx context.Context, namespace, name string) (*jobset.JobSet, error) {
	return w.jobSets.JobSets(namespace).Get(ctx, name, metav1.GetOptions{})
}

func (w jobSetWriter) create(ctx context.Context, js *jobset.JobSet) (*jobset.JobSet, error) {
	return w.jobSets.JobSets(js.Namespace).Create(ctx, js, metav1.CreateOptions{})
}

// deleteUnended deletes the JobSet of a job that was failed for its deadline, unless it
// has ended: then its pods and their logs are what the user wants to see. Which of the two
// is read live, and the deletion fails with a conflict should it end in between.
func (w jobSetWriter) deleteUnended(ctx context.Context, cached *jobset.JobSet) error {
	live, err := w.get(ctx, cached.Namespace, cached.Name)
	if err == nil && live.UID == cached.UID && live.DeletionTimestamp.IsZero() && trainjob.JobSetEnd(live) == nil {
		// In the foreground: it is gone only when its Jobs and their pods are.
		err = w.jobSets.JobSets(live.Namespace).Delete(ctx, live.Name, metav1.DeleteOptions{
			Preconditions:     &metav1.Preconditions{UID: &live.UID, ResourceVersion: &live.ResourceVersion},
			PropagationPolicy: ptr.To(metav1.DeletePropagationForeground),
		})
	}
	if apierror.IgnoreNotFound(err) != nil {
		return fmt.Errorf("delete JobSet: %w", err)
	}
	return nil
}

// suspend fails with a conflict if anything has changed since the JobSet was read. Sent by
// a leader that was replaced before it arrived, it would else end the pods of a job that
// has been resumed since.
func (w jobSetWriter) suspend(ctx context.Context, js *jobset.JobSet) (*jobset.JobSet, error) {
	return w.patch(ctx, js, `{"metadata":{"uid":%q,"resourceVersion":%q},"spec":{"suspend":true}}`, js.UID, js.ResourceVersion)
}

// resume fails with a conflict if anything has changed since the JobSet was read.
func (w jobSetWriter) resume(ctx context.Context, js *jobset.JobSet) (*jobset.JobSet, error) {
	return w.patch(ctx, js, `{"metadata":{"uid":%q,"resourceVersion":%q},"spec":{"suspend":false}}`, js.UID, js.ResourceVersion)
}

// remade removes annotationRemake, unless the JobSet has changed since it was read.
func (w jobSetWriter) remade(ctx context.Context, js *jobset.JobSet) (*jobset.JobSet, error) {
	return w.patch(ctx, js, `{"metadata":{"uid":%q,"resourceVersion":%q,"annotations":{%q:null}}}`, js.UID, js.ResourceVersion, annotationRemake)
}

// scale gives the training job of a JobSet another number of nodes, in one write: JobSet
// takes both numbers together or not at all. It fails with a conflict if anything has
// changed since the JobSet was read.
func (w jobSetWriter) scale(ctx context.Context, live *jobset.JobSet, nodes int32) (*jobset.JobSet, error) {
	at := slices.IndexFunc(live.Spec.ReplicatedJobs, func(r jobset.ReplicatedJob) bool {
		return r.Template.Labels[trainer.LabelAncestorStep] == trainer.StepTrainer
	})
	if at < 0 {
		return nil, fmt.Errorf("no replicatedJob of JobSet %q has the label of the one that trains", live.Name)
	}
	have := &live.Spec.ReplicatedJobs[at].Template.Spec
	if ptr.Deref(have.Parallelism, 1) == nodes && ptr.Deref(have.Completions, 1) == nodes {
		return live, nil // written before a crash
	}
	job := fmt.Sprintf("/spec/replicatedJobs/%d/template/spec/", at)
	patch := fmt.Appendf(nil, `[{"op":"replace","path":"/metadata/resourceVersion","value":%q},{"op":"add","path":%q,"value":%d},{"op":"add","path":%q,"value":%d}]`,
		live.ResourceVersion, job+"parallelism", nodes, job+"completions", nodes)
	return w.jobSets.JobSets(live.Namespace).Patch(ctx, live.Name, types.JSONPatchType, patch, metav1.PatchOptions{})
}

func (w jobSetWriter) patch(ctx context.Context, js *jobset.JobSet, format string, args ...any) (*jobset.JobSet, error) {
	patch := fmt.Appendf(nil, format, args...)
	return w.jobSets.JobSets(js.Namespace).Patch(ctx, js.Name, types.MergePatchType, patch, metav1.PatchOptions{})
}

// refresh sets the fields of a suspended JobSet, read live, that patches may change,
// in one update, and notes on it which child Jobs have to be made anew.
func (w jobSetWriter) refresh(ctx context.Context, live, desired *jobset.JobSet) (*jobset.JobSet, error) {
	updated, removedFrom := render.UpdateSuspended(live, desired)
	if pending := live.Annotations[annotationRemake]; pending != "" {
		removedFrom = append(removedFrom, strings.Split(pending, ",")...)
	}
	if len(removedFrom) > 0 {
		slices.Sort(removedFrom)
		metav1.SetMetaDataAnnotation(&updated.ObjectMeta, annotationRemake, strings.Join(slices.Compact(removedFrom), ","))
	}
	if equality.Semantic.DeepEqual(live, updated) {
		return live, nil // the cache does not show our own update yet
	}
	return w.jobSets.JobSets(live.Namespace).Update(ctx, updated, metav1.UpdateOptions{})
}
