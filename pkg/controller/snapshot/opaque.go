package snapshot

import (
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/dynamic"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/apierror"
	"github.com/trainjob/controller/pkg/informer"
	"github.com/trainjob/controller/pkg/trainjob"
)

// labelAggregate, on a ClusterRole, gives this controller the rights in it.
const labelAggregate = "trainer.kubeflow.org/aggregate-to-trainjob-controller"

// opaqueReader reads runtimes of the kinds that are listed as opaque: live, because
// nothing of them is watched. A job that did not get its runtime asks again after a
// time that grows, whatever wakes it in between.
type opaqueReader struct {
	kinds   sets.Set[schema.GroupKind]
	finder  *kindFinder
	client  dynamic.Interface
	maxPoll time.Duration

	attempts informer.Memory[attempt]
}

// attempt is the last failure to get a job's snapshot.
type attempt struct {
	at time.Time
	// backoff is the delay before the next read, zero for none.
	backoff time.Duration
	cause   trainjob.Cause
}

// opaqueResult is what came of looking for an opaque runtime: the runtime, or why there is
// none and when to look again.
type opaqueResult struct {
	runtime      *unstructured.Unstructured
	missing      *trainjob.Cause
	requeueAfter time.Duration
	// changed: the cause differs from that of the last attempt.
	changed bool
}

// read looks for the runtime of a job. An error means that nothing is known: there was
// no answer to go by.
func (r *opaqueReader) read(ctx context.Context, job *trainer.TrainJob, now time.Time) (opaqueResult, error) {
	last, tried := r.attempts.Get(job)
	if rest := last.backoff - now.Sub(last.at); tried && rest > 0 && rest <= last.backoff {
		return opaqueResult{missing: &last.cause, requeueAfter: rest}, nil
	}
	runtime, cause, err := r.get(ctx, job, now)
	if err != nil {
		return opaqueResult{}, err
	}
	if cause == nil {
		if tried { // reset the backoff; keep the cause, so that its event is not repeated
			r.attempts.Put(job, attempt{at: now, cause: last.cause})
		}
		return opaqueResult{runtime: runtime}, nil
	}
	next := attempt{at: now, backoff: min(max(minPoll, 2*last.backoff), r.maxPoll), cause: *cause}
	r.attempts.Put(job, next)
	return opaqueResult{missing: cause, requeueAfter: next.backoff, changed: !tried || last.cause != *cause}, nil
}

// backOff records why a runtime that was found did not become a snapshot, and delays the
// next read unless the ConfigMap was at fault.
func (r *opaqueReader) backOff(job *trainer.TrainJob, cause trainjob.Cause, now time.Time) opaqueResult {
	last, tried := r.attempts.Get(job)
	next := attempt{at: now, backoff: r.maxPoll, cause: cause}
	if cause.Reason == trainer.ReasonSnapshotConflict || cause.Reason == trainer.ReasonCreationFailed {
		next.backoff = 0
	}
	r.attempts.Put(job, next)
	return opaqueResult{missing: &cause, requeueAfter: next.backoff, changed: !tried || last.cause != cause}
}

// retryRemedy is what helps when the API server refuses to answer; see trainjob.MaxPollPeriod.
const retryRemedy = "; remove the cause: it is asked again within a minute"

// get asks the API server for the runtime of a job.
func (r *opaqueReader) get(ctx context.Context, job *trainer.TrainJob, now time.Time) (*unstructured.Unstructured, *trainjob.Cause, error) {
	kind := trainjob.RuntimeKind(job)
	mapping, err := r.finder.find(ctx, kind, now)
	switch {
	case apierror.Of(err).Refusal():
		return nil, waiting("%s cannot be looked for: %s"+retryRemedy, describeRuntime(job), trainjob.Abridged(err.Error())), nil
	case err != nil:
		return nil, nil, err
	case mapping == nil:
		return nil, waiting("spec.runtimeRef names %s, but the API server does not serve that kind: the job goes on within a minute of its CRD being installed", describeRuntime(job)), nil
	}
	runtime, err := r.resource(mapping, job.Namespace).Get(ctx, job.Spec.RuntimeRef.Name, metav1.GetOptions{})
	switch meaning := apierror.Of(err); {
	case err == nil:
		return runtime, nil, nil
	case meaning == apierror.MissingKind:
		r.finder.expire(kind)
		return nil, waiting("spec.runtimeRef names %s, but the API server no longer serves that kind: the job goes on within a minute of its CRD being installed again", describeRuntime(job)), nil
	case meaning == apierror.Gone:
		return nil, waiting("spec.runtimeRef names %s%s, which does not exist: the job goes on within a minute of its creation", describeRuntime(job), where(mapping, job)), nil
	case meaning == apierror.Forbidden:
		return nil, waiting("%s%s cannot be read: this controller lacks the right to get %s (%v); label a ClusterRole that grants it with %s: \"true\"",
			describeRuntime(job), where(mapping, job), mapping.Resource.GroupResource(), err, labelAggregate), nil
	case meaning.Refusal():
		return nil, waiting("%s%s cannot be read: %s"+retryRemedy, describeRuntime(job), where(mapping, job), trainjob.Abridged(err.Error())), nil
	}
	return nil, nil, fmt.Errorf("read %s: %w", describeRuntime(job), err)
}

func waiting(format string, args ...any) *trainjob.Cause {
	return &trainjob.Cause{Reason: trainer.ReasonWaitingForRuntime, Message: fmt.Sprintf(format, args...)}
}

// resource is where runtimes of a kind are, for jobs of a namespace.
func (r *opaqueReader) resource(mapping *meta.RESTMapping, namespace string) dynamic.ResourceInterface {
	if mapping.Scope.Name() == meta.RESTScopeNameNamespace {
		return r.client.Resource(mapping.Resource).Namespace(namespace)
	}
	return r.client.Resource(mapping.Resource)
}

// where says, for a message, in which namespace a runtime is looked for.
func where(mapping *meta.RESTMapping, job *trainer.TrainJob) string {
	if mapping.Scope.Name() == meta.RESTScopeNameNamespace {
		return fmt.Sprintf(" in namespace %q", job.Namespace)
	}
	return ""
}
