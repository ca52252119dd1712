package gang

import (
	"errors"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

var (
	job  = builders.TrainJob("a")
	kind = schema.GroupVersionKind{Group: "scheduling.k8s.io", Version: "v1beta1", Kind: "PodGroup"}
)

type option = func(*unstructured.Unstructured)

func podGroup(minCount int64, opts ...option) *unstructured.Unstructured {
	group := &unstructured.Unstructured{Object: map[string]any{
		"spec": map[string]any{"schedulingPolicy": map[string]any{"gang": map[string]any{"minCount": minCount}}},
	}}
	group.SetGroupVersionKind(kind)
	group.SetNamespace(job.Namespace)
	group.SetName("group")
	group.SetOwnerReferences([]metav1.OwnerReference{trainjob.OwnerReference(job)})
	for _, opt := range opts {
		opt(group)
	}
	return group
}

func withoutOwner(group *unstructured.Unstructured) { group.SetOwnerReferences(nil) }

func withDeletionTimestamp(group *unstructured.Unstructured) {
	group.SetDeletionTimestamp(&metav1.Time{Time: builders.Epoch})
}

func withTopology(group *unstructured.Unstructured) {
	group.Object["spec"].(map[string]any)["schedulingConstraints"] = map[string]any{}
}

func withExcludedPods(pods string) option {
	return func(group *unstructured.Unstructured) {
		group.SetAnnotations(map[string]string{annotationSucceededPods: pods})
	}
}

// getGangSize returns the live PodGroup's minCount and its number of excluded pods.
func getGangSize(f *ct.Fixture) [2]int64 {
	obj := fromUnstructured(ct.Live(f, podGroup(0)))
	return [2]int64{obj.MinCount, obj.SucceededPods}
}

func TestEnsure(t *testing.T) {
	const create, get, update, remove = "create podgroups", "get podgroups", "update podgroups", "delete podgroups"
	invalid := apierrors.NewInvalid(kind.GroupKind(), "group", nil)
	for name, tc := range map[string]struct {
		existing *unstructured.Unstructured
		desired  []option
		keep     bool
		fail     map[string]error
		requests []string
		// At most one of these fields is set. If none is set, wantSize is checked.
		wantReason string
		wantErr    error
		wantSize   [2]int64
	}{
		"PodGroup does not exist":      {requests: []string{create}, wantSize: [2]int64{4, 0}},
		"defaulted fields are ignored": {existing: podGroup(4, withTopology), requests: []string{create, get}, wantSize: [2]int64{4, 0}},
		"outdated spec is updated": {
			existing: podGroup(3, withExcludedPods("1")), requests: []string{create, get, update}, wantSize: [2]int64{4, 0},
		},
		"updates are disabled": {
			existing: podGroup(3, withExcludedPods("1")), keep: true, requests: []string{create, get}, wantSize: [2]int64{3, 1},
		},
		"not owned by the TrainJob": {
			existing: podGroup(3, withoutOwner), requests: []string{create, get}, wantReason: trainer.ReasonJobSetConflict,
		},
		"being deleted": {
			existing: podGroup(4, withDeletionTimestamp), requests: []string{create, get}, wantErr: controller.ErrStale,
		},
		"kind not served": {
			fail: map[string]error{create: ct.ErrNotServed}, requests: []string{create}, wantReason: trainer.ReasonCreationFailed,
		},
		"creation rejected": {fail: map[string]error{create: ct.ErrQuota}, requests: []string{create}, wantErr: ct.ErrQuota},
		"update rejected": {
			existing: podGroup(3), fail: map[string]error{update: ct.ErrQuota}, requests: []string{create, get, update}, wantErr: ct.ErrQuota,
		},
		"immutable field differs": {
			existing: podGroup(3), fail: map[string]error{update: invalid}, requests: []string{create, get, update, remove}, wantErr: controller.ErrStale,
		},
		"created while a feature gate was disabled": {
			existing: podGroup(4), desired: []option{withTopology}, requests: []string{create, create, get, remove}, wantErr: controller.ErrStale,
		},
	} {
		ct.Run(t, name, func(t *testing.T, f *ct.Fixture) {
			if tc.existing != nil {
				f.SetLive(tc.existing)
			}
			for request, err := range tc.fail {
				f.Fail(request, err)
			}
			err := NewManager(f.Config, nil).Ensure(t.Context(), job, podGroup(4, tc.desired...), !tc.keep)
			f.ExpectRequests(tc.requests...)
			switch blocked, ok := errors.AsType[*trainjob.ReasonError](err); {
			case ok:
				ct.Expect(t, "reason", tc.wantReason, blocked.Reason)
			case tc.wantReason != "" || !errors.Is(err, tc.wantErr):
				t.Errorf("Got error %v, want %v or reason %q", err, tc.wantErr, tc.wantReason)
			case err == nil:
				ct.Expect(t, "size", tc.wantSize, getGangSize(f))
			}
		})
	}
}

func TestExcludeSucceeded(t *testing.T) {
	for name, tc := range map[string]struct {
		group       *unstructured.Unstructured
		succeeded   int64
		unscheduled bool
		// want is nil if no request is expected.
		want *[2]int64
	}{
		"a pod is unscheduled":                {group: podGroup(4), succeeded: 1, unscheduled: true, want: &[2]int64{3, 1}},
		"all pods are scheduled":              {group: podGroup(4), succeeded: 1},
		"succeeded pods are already excluded": {group: podGroup(3, withExcludedPods("1")), succeeded: 1, unscheduled: true},
		"minCount is at least one": {
			group: podGroup(3, withExcludedPods("1")), succeeded: 9, unscheduled: true, want: &[2]int64{1, 3},
		},
		"minCount is restored after a restart": {group: podGroup(2, withExcludedPods("2")), want: &[2]int64{4, 0}},
		"PodGroup has no minCount":             {group: podGroup(0), succeeded: 1, unscheduled: true},
	} {
		ct.Run(t, name, func(t *testing.T, f *ct.Fixture) {
			f.SetLive(tc.group)
			m, cached := NewManager(f.Config, nil), fromUnstructured(ct.Live(f, tc.group))
			f.Must(m.ExcludeSucceeded(t.Context(), cached, tc.succeeded, tc.unscheduled))
			if tc.want == nil {
				f.ExpectRequests()
				return
			}
			ct.Expect(t, "size", *tc.want, getGangSize(f))
			if err := m.ExcludeSucceeded(t.Context(), cached, tc.succeeded, tc.unscheduled); !apierrors.IsConflict(err) {
				t.Errorf("Got error %v for a stale object, want a conflict", err)
			}
		})
	}
}

func TestDelete(t *testing.T) {
	ct.Run(t, "deletes with a UID precondition", func(t *testing.T, f *ct.Fixture) {
		f.SetLive(podGroup(4))
		m, cached := NewManager(f.Config, nil), fromUnstructured(ct.Live(f, podGroup(4)))
		f.Must(m.Delete(t.Context(), cached))
		f.Must(m.Delete(t.Context(), cached))
		f.SetLive(podGroup(4))
		if err := m.Delete(t.Context(), cached); !apierrors.IsConflict(err) {
			t.Errorf("Got error %v for a replaced object, want a conflict", err)
		}
	})
}

func TestList(t *testing.T) {
	ct.Run(t, "starts an informer on first use", func(t *testing.T, f *ct.Fixture) {
		enqueued := make(chan cache.ObjectName, 10)
		m := NewManager(f.Config, func(key cache.ObjectName) { enqueued <- key })
		t.Cleanup(m.Wait)
		list := func() int { return len(m.List(t.Context(), job, []schema.GroupVersionKind{kind})) }
		f.Set(podGroup(4))
		list()
		f.SyncCaches()
		ct.Expect(t, "enqueued key", cache.MetaObjectToName(job), <-enqueued)
		ct.Expect(t, "objects", 1, list())
		f.Set(podGroup(4, withoutOwner))
		ct.Expect(t, "objects with another owner", 0, list())
		ct.Expect(t, "enqueued keys", 0, len(enqueued))
		f.Set(podGroup(4, withDeletionTimestamp))
		ct.Expect(t, "objects that are being deleted", 0, list())
		ct.Expect(t, "list and watch requests", 2, len(f.Dynamic.Actions()))
	})
}

func TestNewManager(t *testing.T) {
	ct.Run(t, "sets every field", func(t *testing.T, f *ct.Fixture) {
		ct.ExpectFieldsSet(t, NewManager(f.FullConfig(), func(cache.ObjectName) {}), "mu")
	})
}
