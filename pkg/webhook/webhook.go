package webhook

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	admissionv1 "k8s.io/api/admission/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/utils/clock"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerclient "github.com/trainjob/controller/generated/clientset/versioned/typed/trainer/v1alpha1"
	trainerlisters "github.com/trainjob/controller/generated/listers/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/util/untrusted"
	"github.com/trainjob/controller/pkg/validation"
)

// Paths of the webhooks. They must match the configurations in artifacts/webhook.
const (
	PathMutateTrainJob   = "/mutate-trainjob"
	PathValidateTrainJob = "/validate-trainjob"
	PathValidateRuntime  = "/validate-runtime"
	PathWarnRuntime      = "/warn-runtime"
)

// Paths returns the paths of all webhooks.
func Paths() []string {
	return []string{PathMutateTrainJob, PathValidateTrainJob, PathValidateRuntime, PathWarnRuntime}
}

// Config holds the dependencies of the webhooks.
type Config struct {
	ClusterRuntimes trainerlisters.ClusterTrainingRuntimeLister
	Runtimes        trainerlisters.TrainingRuntimeLister
	TrainJobs       trainerlisters.TrainJobLister
	Snapshots       corelisters.ConfigMapLister
	// Trainer and ConfigMaps are used to read from the API server, bypassing the cache, before a
	// request is denied.
	Trainer    trainerclient.TrainerV1alpha1Interface
	ConfigMaps corev1client.ConfigMapsGetter

	// ExternalKinds are the allowed kinds of external runtimes.
	ExternalKinds sets.Set[schema.GroupKind]
	// AuthenticatesClients specifies whether the server accepts requests only from the API server.
	AuthenticatesClients bool
	// Progress specifies whether the progress server is enabled.
	Progress bool
	Clock    clock.PassiveClock
	Metrics  *metrics.Webhook
}

// NewHandler returns a handler that serves all webhooks.
func NewHandler(config Config) http.Handler {
	jobs := &trainJobWebhook{Config: config}
	requeues := &requeueWebhook{Config: config}
	limits := newLimits(maxConcurrentReviews, maxLargeBodies)
	webhooks := map[string]admitFunc{
		PathMutateTrainJob:   jobs.mutate,
		PathValidateTrainJob: jobs.validate,
		PathValidateRuntime:  validateRuntime,
		PathWarnRuntime:      requeues.warn,
	}

	mux := http.NewServeMux()
	for path, admit := range webhooks {
		mux.Handle("POST "+path, &handler{path: path, admit: admit, metrics: config.Metrics, limits: limits})
	}
	return mux
}

// validateRuntime validates TrainingRuntimes and ClusterTrainingRuntimes, which have the same schema.
func validateRuntime(_ context.Context, request *admissionv1.AdmissionRequest) (admissionv1.AdmissionResponse, error) {
	kind, err := runtimeKind(request)
	if err != nil {
		return admissionv1.AdmissionResponse{}, err
	}

	runtime, err := decodeObject[trainer.TrainingRuntime](request.Object.Raw, "object", kind, request.Namespace)
	if err != nil {
		return admissionv1.AdmissionResponse{}, err
	}

	if request.Operation == admissionv1.Update {
		// A stored runtime that is oversized or cannot be decoded can still be replaced.
		old, err := decodeObject[trainer.TrainingRuntime](request.OldObject.Raw, "oldObject", kind, request.Namespace)
		if err == nil && equality.Semantic.DeepEqual(old.Spec, runtime.Spec) {
			return admissionv1.AdmissionResponse{}, nil
		}
	}

	return toResponse(kind, runtime, validation.ValidateRuntime(&runtime.ObjectMeta, &runtime.Spec))
}

// runtimeKind returns the kind of the runtime in a request, or an error if the request is for
// another resource.
func runtimeKind(request *admissionv1.AdmissionRequest) (string, error) {
	if request.Resource.Resource == "clustertrainingruntimes" {
		return trainer.ClusterTrainingRuntimeKind, nil
	}
	return trainer.TrainingRuntimeKind, checkResource(request, "trainingruntimes")
}

// checkResource returns an error if the webhook configuration routed an unexpected resource to this webhook.
func checkResource(request *admissionv1.AdmissionRequest, resource string) error {
	if got := request.Resource; got.Group != trainer.GroupName || got.Resource != resource {
		return apierrors.NewBadRequest(fmt.Sprintf(
			"unsupported resource %s.%s; check the rules in the webhook configuration", got.Resource, got.Group))
	}
	return nil
}

// object is a type constraint for a pointer to the API type T.
type object[T any] interface {
	*T
	metav1.Object
	GetObjectKind() schema.ObjectKind
}

// decodeObject decodes an object of a request. Unknown fields are ignored, because the CRD can be
// newer than the controller. It returns a RequestEntityTooLarge error if the object exceeds
// untrusted.MaxDecodedBytes.
func decodeObject[T any, P object[T]](raw []byte, field, kind, namespace string) (P, error) {
	obj := P(new(T))
	err := untrusted.Unmarshal(raw, (*T)(obj))
	if _, ok := errors.AsType[*untrusted.TooLargeError](err); ok {
		return nil, apierrors.NewRequestEntityTooLargeError(err.Error())
	}

	if got := obj.GetObjectKind().GroupVersionKind(); err == nil && got != trainer.SchemeGroupVersion.WithKind(kind) {
		err = fmt.Errorf("unexpected kind %q, expected %s", got, kind)
	}
	if err != nil {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("failed to decode %s: %v", field, err))
	}

	if obj.GetNamespace() == "" {
		obj.SetNamespace(namespace)
	}

	return obj, nil
}

// errRepair reports an update that makes a stored TrainJob decodable again.
var errRepair = errors.New("the stored TrainJob cannot be decoded")

// decodeTrainJobs decodes the TrainJobs in a request. old is nil on create. It returns errRepair if
// only the old one is malformed.
func decodeTrainJobs(request *admissionv1.AdmissionRequest) (old, job *trainer.TrainJob, err error) {
	job, err = decodeObject[trainer.TrainJob](request.Object.Raw, "object", trainer.TrainJobKind, request.Namespace)
	if err != nil || request.Operation != admissionv1.Update {
		return nil, job, err
	}

	old, err = decodeObject[trainer.TrainJob](request.OldObject.Raw, "oldObject", trainer.TrainJobKind, request.Namespace)
	if apierrors.IsBadRequest(err) {
		return nil, nil, errRepair
	}

	return old, job, err
}

// onlySuspends reports whether a request suspends a TrainJob and changes nothing else in its spec.
// It does not decode the fields, so it works for a TrainJob of any size.
func onlySuspends(request *admissionv1.AdmissionRequest) bool {
	var old, job struct {
		Spec map[string]json.RawMessage `json:"spec"`
	}
	if untrusted.Unmarshal(request.OldObject.Raw, &old) != nil || untrusted.Unmarshal(request.Object.Raw, &job) != nil {
		return false
	}

	suspended := string(job.Spec["suspend"]) == "true"
	delete(old.Spec, "suspend")
	delete(job.Spec, "suspend")

	return suspended && maps.EqualFunc(old.Spec, job.Spec, slices.Equal)
}

// toResponse converts a validation result to the return values of an admitFunc.
func toResponse(kind string, obj metav1.Object, review validation.Review) (admissionv1.AdmissionResponse, error) {
	response := admissionv1.AdmissionResponse{Warnings: review.Warnings}
	if len(review.Errors) == 0 {
		return response, nil
	}

	name := cmp.Or(obj.GetName(), obj.GetGenerateName())

	return response, apierrors.NewInvalid(trainer.Kind(kind), name, review.Errors)
}
