package jobset

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/apierror"
	"github.com/trainjob/controller/pkg/queue"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/render/gang"
	"github.com/trainjob/controller/pkg/trainjob"
)

// ensureGang creates the gang scheduler's objects for a job.
func (h *helperWriter) ensureGang(ctx context.Context, job *trainer.TrainJob, wanted []*unstructured.Unstructured, renew bool) *outcome {
	for _, object := range wanted {
		if failed := h.ensureGangObject(ctx, job, object, renew); failed != nil {
			return failed
		}
	}
	return nil
}

func (h *helperWriter) ensureGangObject(ctx context.Context, job *trainer.TrainJob, wanted *unstructured.Unstructured, renew bool) *outcome {
	kind, name := wanted.GroupVersionKind(), wanted.GetName()
	if wait := h.missing.wait(kind, h.clock.Now()); wait > 0 {
		return notInstalled(kind, wait)
	}
	client := h.gangObjects(kind, wanted.GetNamespace())
	h.groups.made.Put(job, struct{}{})
	have, err := client.Create(ctx, wanted, metav1.CreateOptions{})
	switch meaning := apierror.Of(err); {
	case err == nil:
		return h.checkDroppedFields(ctx, wanted, have)
	case meaning == apierror.MissingKind:
		h.missing.note(kind, h.clock.Now())
		return notInstalled(kind, h.missing.ttl)
	case meaning != apierror.Exists:
		return h.refused(job, kind.Kind, name, err)
	}
	if have, err = client.Get(ctx, name, metav1.GetOptions{}); err != nil {
		return &outcome{err: queue.RetryAfter(fmt.Errorf("read %s %q: %w", kind.Kind, name, err), requeueDelay)}
	}
	if failed := h.checkOwner(job, kind.Kind, have); failed != nil {
		return failed
	}
	if failed := h.checkDroppedFields(ctx, wanted, have); failed != nil {
		return failed
	}
	// What admission filled in is no difference.
	if !renew || equality.Semantic.DeepDerivative(wanted.Object["spec"], have.Object["spec"]) {
		return nil
	}
	updated := have.DeepCopy()
	updated.Object["spec"] = wanted.Object["spec"]
	_, err = client.Update(ctx, updated, metav1.UpdateOptions{})
	if apierror.Of(err) == apierror.Invalid {
		// What differs may be what cannot change: it is made anew.
		err = h.deleteGangObject(ctx, have)
		return &outcome{requeueAfter: requeueDelay, err: err}
	}
	if err != nil {
		return h.refused(job, kind.Kind, name, err)
	}
	return nil
}

// checkDroppedFields blocks the job if the API server has silently dropped fields of an
// object, and deletes the object, because such fields cannot be added later.
func (h *helperWriter) checkDroppedFields(ctx context.Context, wanted, have *unstructured.Unstructured) *outcome {
	missing := gang.LeftOut(wanted, have)
	if len(missing) == 0 {
		return nil
	}
	return &outcome{
		requeueAfter: h.missing.ttl, err: h.deleteGangObject(ctx, have),
		blocked: &trainjob.Cause{
			Reason: trainer.ReasonCreationFailed,
			Message: fmt.Sprintf("the API server leaves out of the %s what the runtime asks for: %s; turn it on for kube-apiserver and kube-scheduler, and the job goes on within a minute, or change the runtime's podGroupPolicy and create the job anew",
				wanted.GetKind(), strings.Join(missing, ", ")),
		},
	}
}

// notInstalled is a job that waits for its scheduler's kinds to be known.
func notInstalled(kind schema.GroupVersionKind, wait time.Duration) *outcome {
	return &outcome{requeueAfter: wait, blocked: &trainjob.Cause{
		Reason: trainer.ReasonCreationFailed,
		Message: fmt.Sprintf("the %s cannot be created: the cluster has no %[1]s of %s; %s; the job then goes on within a minute",
			kind.Kind, kind.GroupVersion(), gang.Remedy(kind)),
	}}
}

// gangObjects are those of a kind in a namespace, of whichever scheduler.
func (h *helperWriter) gangObjects(kind schema.GroupVersionKind, namespace string) dynamic.ResourceInterface {
	resource, _ := meta.UnsafeGuessKindToResource(kind)
	return h.gangs.Resource(resource).Namespace(namespace)
}

func (h *helperWriter) deleteGangObject(ctx context.Context, object *unstructured.Unstructured) error {
	err := h.gangObjects(object.GroupVersionKind(), object.GetNamespace()).Delete(ctx, object.GetName(),
		metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(object.GetUID()))})
	if apierror.IgnoreNotFound(err) != nil {
		return fmt.Errorf("delete %s %q: %w", object.GetKind(), object.GetName(), err)
	}
	return nil
}

// gangOf names the objects of a job's gang, by its snapshot. What the job is built from now
// may not render any more, and had its gang before.
func (c *Controller) gangOf(job *trainer.TrainJob, seen observation) []gang.Reference {
	if seen.snapshot == nil {
		return nil
	}
	runtime, err := c.decoder.Decode(seen.snapshot)
	if err != nil {
		return nil
	}
	return render.GangOf(job, &runtime.Spec)
}

// release deletes an object if it is the job's own.
func (h *helperWriter) release(ctx context.Context, job *trainer.TrainJob, object gang.Reference) error {
	have, err := h.gangObjects(object.Kind, job.Namespace).Get(ctx, object.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %s %q: %w", object.Kind.Kind, object.Name, err)
	}
	if trainjob.OwnershipOf(job, have) != trainjob.Ours || have.GetDeletionTimestamp() != nil {
		return nil
	}
	return h.deleteGangObject(ctx, have)
}

// missingKinds remembers which kinds the API server did not know a moment ago, so that
// a thousand jobs that wait for one ask no more often than one job does. Forgetting it,
// as a restart does, costs one refused create.
type missingKinds struct {
	ttl time.Duration

	mu    sync.Mutex
	until map[schema.GroupVersionKind]time.Time
}

// wait is how long the kind is still taken to be missing; 0 means it may be tried.
func (m *missingKinds) wait(kind schema.GroupVersionKind, now time.Time) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return min(max(m.until[kind].Sub(now), 0), m.ttl)
}

func (m *missingKinds) note(kind schema.GroupVersionKind, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.until == nil {
		m.until = map[schema.GroupVersionKind]time.Time{}
	}
	m.until[kind] = now.Add(m.ttl)
}
