package model

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/utils/ptr"

	"github.com/trainjob/controller/test/util/podstatus"
)

// Resources supported by the server.
const (
	trainJobs       = "trainjobs"
	runtimes        = "trainingruntimes"
	clusterRuntimes = "clustertrainingruntimes"
	jobSets         = "jobsets"
	podGroups       = "podgroups"
	configMaps      = "configmaps"
	jobs            = "jobs"
	pods            = "pods"
	events          = "events"
	services        = "services"
	claims          = "persistentvolumeclaims"
)

var kinds = map[string]metav1.TypeMeta{
	trainJobs:       {APIVersion: "trainer.kubeflow.org/v1alpha1", Kind: "TrainJob"},
	runtimes:        {APIVersion: "trainer.kubeflow.org/v1alpha1", Kind: "TrainingRuntime"},
	clusterRuntimes: {APIVersion: "trainer.kubeflow.org/v1alpha1", Kind: "ClusterTrainingRuntime"},
	jobSets:         {APIVersion: "jobset.x-k8s.io/v1alpha2", Kind: "JobSet"},
	podGroups:       {APIVersion: "scheduling.x-k8s.io/v1alpha1", Kind: "PodGroup"},
	configMaps:      {APIVersion: "v1", Kind: "ConfigMap"},
	jobs:            {APIVersion: "batch/v1", Kind: "Job"},
	pods:            {APIVersion: "v1", Kind: "Pod"},
	events:          {APIVersion: "v1", Kind: "Event"},
	services:        {APIVersion: "v1", Kind: "Service"},
	claims:          {APIVersion: "v1", Kind: "PersistentVolumeClaim"},
}

// object is an API object. Stored objects are immutable.
type object = unstructured.Unstructured

// key identifies an object. The model has one namespace.
type key struct {
	resource string
	name     string
}

func (k key) String() string { return k.resource + "/" + k.name }

func (k key) groupResource() schema.GroupResource {
	return schema.GroupResource{Resource: k.resource}
}

// change is a write that the server has accepted.
type change struct {
	key
	actor   string
	verb    string
	version int64
	// before is nil for a new object, and after is nil for a deleted object.
	before *object
	after  *object
}

// object returns the last state of the changed object.
func (c change) object() *object {
	if c.after != nil {
		return c.after
	}
	return c.before
}

// server is an in-memory API server. It is safe for concurrent use.
type server struct {
	// admit can reject an update, and onChange observes every change. Both run with mu held.
	admit    func(k key, before, after *object) error
	onChange func(change)
	// decoded maps a stored object to its typed form.
	decoded sync.Map

	mu      sync.Mutex
	version int64
	objects map[key]*object
	history map[string][]change
	// changed holds one channel per watched resource, which is closed on the next change. The key "" matches any resource.
	changed map[string]chan struct{}
}

func newServer() *server {
	return &server{
		objects: map[key]*object{},
		history: map[string][]change{},
		changed: map[string]chan struct{}{},
	}
}

// decode returns the typed form of a stored object, or nil if o is nil. The result is shared.
func decode[T any](s *server, o *object) *T {
	if o == nil {
		return nil
	}

	typed, found := s.decoded.Load(o)
	if !found {
		typed = new(T)
		must(runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, typed))
		s.decoded.Store(o, typed)
	}

	return typed.(*T)
}

// commit stores a change. The caller must hold mu.
func (s *server) commit(c change) {
	s.version++
	c.version = s.version
	if c.after == nil {
		c.before = c.before.DeepCopy()
		delete(s.objects, c.key)
	} else {
		s.objects[c.key] = c.after
	}

	c.object().SetResourceVersion(fmt.Sprint(s.version))
	s.history[c.resource] = append(s.history[c.resource], c)
	for _, resource := range []string{c.resource, ""} {
		if changed := s.changed[resource]; changed != nil {
			close(changed)
			delete(s.changed, resource)
		}
	}

	s.onChange(c)
}

// get returns a stored object, or nil.
func (s *server) get(k key) *object {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.objects[k]
}

// list returns the stored objects of a resource, sorted by name, and the current resource version.
func (s *server) list(resource string) ([]*object, int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.listLocked(resource), s.version
}

func (s *server) listLocked(resource string) []*object {
	var objects []*object
	for k, o := range s.objects {
		if k.resource == resource {
			objects = append(objects, o)
		}
	}
	slices.SortFunc(objects, func(a, b *object) int { return strings.Compare(a.GetName(), b.GetName()) })
	return objects
}

// nextChange returns a channel that is closed on the next change to a resource. "" matches any resource.
func (s *server) nextChange(resource string) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed[resource] == nil {
		s.changed[resource] = make(chan struct{})
	}
	return s.changed[resource]
}

// changesSince returns the changes to a resource after a resource version.
func (s *server) changesSince(resource string, version int64) []change {
	s.mu.Lock()
	defer s.mu.Unlock()
	history := s.history[resource]
	first, _ := slices.BinarySearchFunc(history, version+1, func(c change, v int64) int { return int(c.version - v) })
	return history[first:]
}

// hasStatus reports whether the server implements the resource's status subresource.
func hasStatus(resource string) bool { return resource == trainJobs || resource == jobSets }

// create takes ownership of o and stores it.
func (s *server) create(actor string, k key, o *object) (*object, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.objects[k] != nil {
		return nil, apierrors.NewAlreadyExists(k.groupResource(), k.name)
	}

	o.SetAPIVersion(kinds[k.resource].APIVersion)
	o.SetKind(kinds[k.resource].Kind)
	o.SetName(k.name)
	o.SetNamespace(namespace)
	o.SetUID(types.UID(fmt.Sprintf("uid-%d", s.version+1)))
	o.SetCreationTimestamp(metav1.Now())
	o.SetGeneration(1)

	if hasStatus(k.resource) {
		delete(o.Object, "status")
	}
	if k.resource == claims {
		o.SetFinalizers([]string{claimProtection})
	}

	s.commit(change{key: k, actor: actor, verb: "create", after: o})
	return o, nil
}

// update applies mutate to a copy of an object and stores the result. For the status subresource,
// it stores only the status.
func (s *server) update(actor string, k key, subresource string, mutate func(*object)) (*object, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	before := s.objects[k]
	if before == nil {
		return nil, apierrors.NewNotFound(k.groupResource(), k.name)
	}

	after := before.DeepCopy()
	mutate(after)
	if err := checkPreconditions(k, before, after.GetUID(), after.GetResourceVersion()); err != nil {
		return nil, err
	}

	after = prepareForUpdate(k, subresource, before, after)
	if reflect.DeepEqual(before, after) {
		return before, nil
	}
	if err := s.admit(k, before, after); err != nil {
		return nil, err
	}

	c := change{key: k, actor: actor, verb: strings.TrimSpace("update " + subresource), before: before, after: after}
	if isRemovable(after) {
		c.after = nil
	}
	s.commit(c)

	return after, nil
}

// checkPreconditions returns a Conflict error if uid or version is set and does not match the stored object.
func checkPreconditions(k key, stored *object, uid types.UID, version string) error {
	replaced := uid != "" && uid != stored.GetUID()
	modified := version != "" && version != stored.GetResourceVersion()
	if replaced || modified {
		return apierrors.NewConflict(k.groupResource(), k.name, errors.New("the object has been modified"))
	}
	return nil
}

// prepareForUpdate restores the fields that an update of the subresource cannot change.
func prepareForUpdate(k key, subresource string, before, after *object) *object {
	if subresource == "status" {
		stored := before.DeepCopy()
		stored.Object["status"] = after.Object["status"]
		return stored
	}

	if hasStatus(k.resource) {
		delete(after.Object, "status")
		if status, found := before.Object["status"]; found {
			after.Object["status"] = status
		}
	}

	after.SetUID(before.GetUID())
	after.SetCreationTimestamp(before.GetCreationTimestamp())
	after.SetDeletionTimestamp(before.GetDeletionTimestamp())
	after.SetResourceVersion(before.GetResourceVersion())
	after.SetGeneration(before.GetGeneration())

	if !reflect.DeepEqual(before.Object["spec"], after.Object["spec"]) {
		after.SetGeneration(before.GetGeneration() + 1)
	}

	return after
}

// patch applies a JSON patch (RFC 6902) or a JSON merge patch (RFC 7386).
func (s *server) patch(actor string, k key, subresource string, patchType types.PatchType, body []byte) (*object, error) {
	return s.update(actor, k, subresource, func(o *object) {
		switch patchType {
		case types.MergePatchType:
			var patch map[string]any
			must(json.Unmarshal(body, &patch))
			mergePatch(o.Object, patch)
		case types.JSONPatchType:
			patch, err := jsonpatch.DecodePatch(body)
			must(err)
			// The patch fails if the JobSet was replaced by a JobSet without replicated jobs. In that
			// case, set an invalid resourceVersion so that the update fails with a Conflict error.
			if patched, err := patch.Apply(toJSON(o.Object)); err == nil {
				must(o.UnmarshalJSON(patched))
			} else {
				o.SetResourceVersion("invalid")
			}
		default:
			panic("unsupported patch type " + patchType)
		}
	})
}

// mergePatch applies a JSON merge patch in place. This is much faster than the jsonpatch library, which encodes and decodes JSON.
func mergePatch(target, patch map[string]any) {
	for name, value := range patch {
		switch value := value.(type) {
		case nil:
			delete(target, name)
		case map[string]any:
			if _, isObject := target[name].(map[string]any); !isObject {
				target[name] = map[string]any{}
			}
			mergePatch(target[name].(map[string]any), value)
		default:
			target[name] = value
		}
	}
}

// propagationFinalizers maps deletion propagation policies to the finalizers that the garbage collector handles.
var propagationFinalizers = map[metav1.DeletionPropagation]string{
	metav1.DeletePropagationForeground: metav1.FinalizerDeleteDependents,
	metav1.DeletePropagationOrphan:     metav1.FinalizerOrphanDependents,
}

// setPropagationFinalizer replaces the finalizer of an earlier policy, so a background deletion ends a foreground deletion.
func setPropagationFinalizer(o *object, policy metav1.DeletionPropagation) {
	finalizers := slices.DeleteFunc(o.GetFinalizers(), isPropagationFinalizer)
	if finalizer := propagationFinalizers[policy]; finalizer != "" {
		finalizers = append(finalizers, finalizer)
	}
	o.SetFinalizers(finalizers)
}

func (s *server) delete(actor string, k key, options metav1.DeleteOptions) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	before := s.objects[k]
	if before == nil {
		return apierrors.NewNotFound(k.groupResource(), k.name)
	}

	if p := options.Preconditions; p != nil {
		if err := checkPreconditions(k, before, ptr.Deref(p.UID, ""), ptr.Deref(p.ResourceVersion, "")); err != nil {
			return err
		}
	}

	after := before.DeepCopy()
	if options.PropagationPolicy != nil {
		setPropagationFinalizer(after, *options.PropagationPolicy)
	}

	// Like the API server, reset deletionTimestamp if a later request ends the grace period.
	grace := int64(0)
	if k.resource == pods && options.GracePeriodSeconds == nil {
		if pod := s.pod(before); pod.Spec.NodeName != "" && !podstatus.IsTerminal(pod) {
			grace = *pod.Spec.TerminationGracePeriodSeconds
		}
	}

	endsGracePeriod := options.GracePeriodSeconds != nil && ptr.Deref(before.GetDeletionGracePeriodSeconds(), 0) > 0
	if before.GetDeletionTimestamp() == nil || endsGracePeriod {
		after.SetDeletionTimestamp(&metav1.Time{Time: time.Now().Add(time.Duration(grace) * time.Second)})
		after.SetDeletionGracePeriodSeconds(&grace)
		after.SetGeneration(before.GetGeneration() + 1)
	}

	if endsGracePeriod {
		s.commit(change{key: k, actor: actor, verb: "delete", before: before, after: after})
		before = after
	}
	if isRemovable(after) {
		after = nil
	}
	if !reflect.DeepEqual(before, after) {
		s.commit(change{key: k, actor: actor, verb: "delete", before: before, after: after})
	}

	return nil
}

// isRemovable reports whether an object has been deleted, and neither a finalizer nor a grace period delays its removal.
func isRemovable(o *object) bool {
	return o.GetDeletionTimestamp() != nil && len(o.GetFinalizers()) == 0 && ptr.Deref(o.GetDeletionGracePeriodSeconds(), 0) == 0
}

func toJSON(value any) []byte {
	encoded, err := json.Marshal(value)
	must(err)
	return encoded
}

// must panics if err is not nil. Such an error indicates a bug in the model.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
