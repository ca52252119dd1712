package model

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/watch"
)

// kinds that the server has, by resource.
var kinds = map[string]struct{ apiVersion, kind string }{
	"trainjobs":               {"trainer.kubeflow.org/v1alpha1", "TrainJob"},
	"trainingruntimes":        {"trainer.kubeflow.org/v1alpha1", "TrainingRuntime"},
	"clustertrainingruntimes": {"trainer.kubeflow.org/v1alpha1", "ClusterTrainingRuntime"},
	"jobsets":                 {"jobset.x-k8s.io/v1alpha2", "JobSet"},
	"configmaps":              {"v1", "ConfigMap"},
	"secrets":                 {"v1", "Secret"},
	"services":                {"v1", "Service"},
	"pods":                    {"v1", "Pod"},
	"events":                  {"v1", "Event"},
	"jobs":                    {"batch/v1", "Job"},
}

// key of an object.
type key struct{ resource, namespace, name string }

// change is one in the history of a resource.
type change struct {
	version  int64
	kind     watch.EventType
	now, was *unstructured.Unstructured
}

// server keeps objects as the API server does.
type server struct {
	mu      sync.Mutex
	version int64
	objects map[key]*unstructured.Unstructured
	history map[string][]change
	news    chan struct{} // closed and made anew at each change
	// written is called at each change, with the lock held. By is who made it.
	written func(by string, k key, verb string, was, now *unstructured.Unstructured)
}

func newServer() *server {
	return &server{objects: map[key]*unstructured.Unstructured{}, history: map[string][]change{}, news: make(chan struct{})}
}

// refusal is an answer that is no success.
type refusal struct {
	code   int
	reason metav1.StatusReason
	text   string
}

func (r *refusal) Error() string { return fmt.Sprintf("%d %s: %s", r.code, r.reason, r.text) }

func notFound(k key) error {
	return &refusal{http.StatusNotFound, metav1.StatusReasonNotFound, k.resource + " " + k.name + " not found"}
}

func conflict(text string) error {
	return &refusal{http.StatusConflict, metav1.StatusReasonConflict, text}
}

// record notes a change. The lock is held.
func (s *server) record(by string, k key, verb string, was, now *unstructured.Unstructured) {
	s.version++
	c := change{version: s.version, was: was}
	switch {
	case now == nil:
		c.kind, c.now = watch.Deleted, was.DeepCopy()
		delete(s.objects, k)
	case was == nil:
		c.kind, c.now = watch.Added, now
	default:
		c.kind, c.now = watch.Modified, now
	}
	c.now.SetResourceVersion(fmt.Sprint(s.version))
	if now != nil {
		s.objects[k] = now
	}
	s.history[k.resource] = append(s.history[k.resource], c)
	close(s.news)
	s.news = make(chan struct{})
	s.written(by, k, verb, was, now)
}

func (s *server) get(k key) (*unstructured.Unstructured, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o := s.objects[k]; o != nil {
		return o.DeepCopy(), nil
	}
	return nil, notFound(k)
}

// list returns the objects of a resource in all namespaces, or in one, and the version. They are
// the stored ones, which are never written to.
func (s *server) list(resource, namespace string, selector labels.Selector) ([]*unstructured.Unstructured, int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []*unstructured.Unstructured
	for k, o := range s.objects {
		if k.resource == resource && (namespace == "" || namespace == k.namespace) && (selector.Empty() || selector.Matches(labels.Set(o.GetLabels()))) {
			all = append(all, o)
		}
	}
	slices.SortFunc(all, func(a, b *unstructured.Unstructured) int { return strings.Compare(a.GetName(), b.GetName()) })
	return all, s.version
}

// next is closed at the next change.
func (s *server) next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.news
}

func (s *server) create(by string, k key, o *unstructured.Unstructured) (*unstructured.Unstructured, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objects[k] != nil {
		return nil, &refusal{http.StatusConflict, metav1.StatusReasonAlreadyExists, k.name + " exists"}
	}
	o = o.DeepCopy()
	o.SetNamespace(k.namespace)
	o.SetUID(types.UID(fmt.Sprintf("uid-%d", s.version+1)))
	o.SetCreationTimestamp(metav1.Now())
	o.SetGeneration(1)
	if k.resource == "trainjobs" || k.resource == "jobsets" {
		delete(o.Object, "status")
	}
	s.record(by, k, "create", nil, o)
	return o.DeepCopy(), nil
}

// update replaces an object, or with a subresource its status.
func (s *server) update(by string, k key, subresource string, change func(*unstructured.Unstructured) (*unstructured.Unstructured, error)) (*unstructured.Unstructured, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.objects[k]
	if was == nil {
		return nil, notFound(k)
	}
	now, err := change(was.DeepCopy())
	if err != nil {
		return nil, err
	}
	if version := now.GetResourceVersion(); version != "" && version != was.GetResourceVersion() {
		return nil, conflict("the object has been modified")
	}
	if uid := now.GetUID(); uid != "" && uid != was.GetUID() {
		return nil, conflict("the UID is another one")
	}
	now = merged(was, now, subresource, k.resource == "trainjobs" || k.resource == "jobsets")
	if equal(was, now) {
		return was.DeepCopy(), nil
	}
	if now.GetDeletionTimestamp() != nil && len(now.GetFinalizers()) == 0 {
		s.record(by, k, "update", was, nil)
		return now, nil
	}
	verb := "update"
	if subresource != "" {
		verb = "update status"
	}
	s.record(by, k, verb, was, now)
	return now.DeepCopy(), nil
}

// merged is what is stored of an update: what the server gives stays, and status and the
// rest are written apart.
func merged(was, now *unstructured.Unstructured, subresource string, hasStatus bool) *unstructured.Unstructured {
	if subresource == "status" {
		stored := was.DeepCopy()
		stored.Object["status"] = now.Object["status"]
		return stored
	}
	if hasStatus {
		delete(now.Object, "status")
		if status, found := was.Object["status"]; found {
			now.Object["status"] = status
		}
	}
	now.SetUID(was.GetUID())
	now.SetCreationTimestamp(was.GetCreationTimestamp())
	now.SetDeletionTimestamp(was.GetDeletionTimestamp())
	now.SetResourceVersion(was.GetResourceVersion())
	now.SetGeneration(was.GetGeneration())
	if !reflect.DeepEqual(was.Object["spec"], now.Object["spec"]) {
		now.SetGeneration(was.GetGeneration() + 1)
	}
	return now
}

func text(value any) string {
	encoded, err := json.Marshal(value)
	if err != nil {
		panic(err) // it came out of JSON
	}
	return string(encoded)
}

func equal(a, b *unstructured.Unstructured) bool { return reflect.DeepEqual(a.Object, b.Object) }

// patch applies a merge patch.
func (s *server) patch(by string, k key, subresource string, kind types.PatchType, body []byte) (*unstructured.Unstructured, error) {
	if kind != types.MergePatchType {
		panic("patch type " + kind + " is not modelled")
	}
	var patch map[string]any
	must(json.Unmarshal(body, &patch))
	return s.update(by, k, subresource, func(o *unstructured.Unstructured) (*unstructured.Unstructured, error) {
		mergePatch(o.Object, patch)
		return o, nil
	})
}

// mergePatch is RFC 7386 in place.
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

// finalizers by which the garbage collector is asked.
var asked = map[metav1.DeletionPropagation]string{
	metav1.DeletePropagationForeground: metav1.FinalizerDeleteDependents, metav1.DeletePropagationOrphan: metav1.FinalizerOrphanDependents,
}

func (s *server) delete(by string, k key, options metav1.DeleteOptions) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.objects[k]
	if was == nil {
		return notFound(k)
	}
	if p := options.Preconditions; p != nil {
		if p.UID != nil && *p.UID != was.GetUID() {
			return conflict("the UID is another one")
		}
		if p.ResourceVersion != nil && *p.ResourceVersion != was.GetResourceVersion() {
			return conflict("the object has been modified")
		}
	}
	now := was.DeepCopy()
	if options.PropagationPolicy != nil {
		if finalizer, found := asked[*options.PropagationPolicy]; found && !slices.Contains(now.GetFinalizers(), finalizer) {
			now.SetFinalizers(append(now.GetFinalizers(), finalizer))
		}
	}
	if len(now.GetFinalizers()) == 0 {
		s.record(by, k, "delete", was, nil)
		return nil
	}
	if now.GetDeletionTimestamp() == nil {
		now.SetDeletionTimestamp(&metav1.Time{Time: time.Now()})
		now.SetGeneration(was.GetGeneration() + 1)
	}
	if !equal(was, now) {
		s.record(by, k, "delete", was, now)
	}
	return nil
}

// since returns the changes of a resource after a version, and what is closed at the next.
func (s *server) since(resource string, version int64) ([]change, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.history[resource]
	from, _ := slices.BinarySearchFunc(all, version+1, func(c change, v int64) int { return int(c.version - v) })
	return all[from:], s.news
}
