package webhook

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes/fake"
	corelisters "k8s.io/client-go/listers/core/v1"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerfake "github.com/trainjob/controller/generated/clientset/versioned/fake"
	trainerlisters "github.com/trainjob/controller/generated/listers/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/undecodable"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/fakes"
	_ "github.com/trainjob/controller/test/util/testlog" // Keeps the logs out of the output.
)

// clusterState holds the objects in the informer caches and in the API server, which may have newer data.
type clusterState struct {
	cached, live []runtime.Object
	unavailable  bool // All API requests fail.
	forbidden    bool // Reading runtimes is forbidden.
	progress     bool // The progress server is enabled.
	clientCA     bool // The server authenticates its clients.
}

type fixture struct {
	handler http.Handler
	trainer *trainerfake.Clientset
	core    *fake.Clientset
}

func (w clusterState) start(t testing.TB) fixture {
	t.Helper()
	indexer := func() cache.Indexer {
		return cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
	}
	clusterScoped, namespaced, configMaps := indexer(), indexer(), indexer()
	trainJobs := indexer()
	for _, object := range w.cached {
		into := configMaps
		switch object.(type) {
		case *trainer.ClusterTrainingRuntime:
			into = clusterScoped
		case *trainer.TrainingRuntime:
			into = namespaced
		case *trainer.TrainJob:
			into = trainJobs
		}
		if err := into.Add(object); err != nil {
			t.Fatal(err)
		}
	}
	var trainerObjects, core []runtime.Object
	for _, object := range w.live {
		if cm, ok := object.(*corev1.ConfigMap); ok {
			core = append(core, cm)
		} else {
			trainerObjects = append(trainerObjects, object)
		}
	}
	f := fixture{trainer: fakes.Trainer(trainerObjects...), core: fake.NewClientset(core...)}
	if w.forbidden {
		f.trainer.PrependReactor("get", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, apierrors.NewForbidden(action.GetResource().GroupResource(), "torch", errors.New("permission denied"))
		})
	}
	if w.unavailable {
		fail := func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, errors.New("connection refused")
		}
		f.trainer.PrependReactor("*", "*", fail)
		f.core.PrependReactor("*", "*", fail)
	}
	f.handler = NewHandler(Config{
		ClusterRuntimes:      trainerlisters.NewClusterTrainingRuntimeLister(clusterScoped),
		Runtimes:             trainerlisters.NewTrainingRuntimeLister(namespaced),
		TrainJobs:            trainerlisters.NewTrainJobLister(trainJobs),
		AuthenticatesClients: w.clientCA,
		Snapshots:            corelisters.NewConfigMapLister(configMaps),
		Trainer:              f.trainer.TrainerV1alpha1(),
		ConfigMaps:           f.core.CoreV1(),
		ExternalKinds:        sets.New(trainer.Kind("External")),
		Progress:             w.progress,
		Clock:                clocktesting.NewFakePassiveClock(builders.Time(60)),
		Metrics:              metrics.NewWebhook(Paths()...),
	})
	return f
}

// requestCount returns the number of API requests.
func (f fixture) requestCount() int { return len(f.trainer.Actions()) + len(f.core.Actions()) }

// review sends an AdmissionReview for a create request, or for an update request if old is not nil.
func (f fixture) review(
	t testing.TB, path string, old, object runtime.Object, opts ...func(*admissionv1.AdmissionRequest),
) *admissionv1.AdmissionResponse {
	t.Helper()
	raw := func(object runtime.Object) runtime.RawExtension {
		data, err := json.Marshal(object)
		if err != nil {
			t.Fatal(err)
		}
		return runtime.RawExtension{Raw: data}
	}
	resource := strings.ToLower(object.GetObjectKind().GroupVersionKind().Kind) + "s"
	request := &admissionv1.AdmissionRequest{
		UID: "a-review", Namespace: builders.Namespace, Operation: admissionv1.Create, Object: raw(object),
		Resource: metav1.GroupVersionResource{Group: trainer.GroupName, Version: "v1alpha1", Resource: resource},
	}
	if old != nil {
		request.Operation, request.OldObject = admissionv1.Update, raw(old)
	}
	for _, opt := range opts {
		opt(request)
	}
	body, err := json.Marshal(&admissionv1.AdmissionReview{TypeMeta: reviewTypeMeta, Request: request})
	if err != nil {
		t.Fatal(err)
	}
	return decodeResponse(t, post(t, f.handler, path, body), "a-review")
}

// runtimeWithVersion returns the ClusterTrainingRuntime "torch" with the given resource version and
// trainer job name.
func runtimeWithVersion(version, job string) *trainer.ClusterTrainingRuntime {
	spec := builders.TorchSpec()
	spec.Template.Spec.ReplicatedJobs[0].Name = job
	runtime := builders.ClusterTrainingRuntime("torch", spec)
	runtime.ResourceVersion = version
	return runtime
}

// makePatch returns a patch that targets the named replicated job.
func makePatch(job string) trainer.RuntimePatch {
	return builders.PodPatch("example.com/me", job, trainer.PodSpecPatch{NodeSelector: map[string]string{"zone": "x"}})
}

func makeSnapshot(t testing.TB, job *trainer.TrainJob, of *trainer.ClusterTrainingRuntime) *corev1.ConfigMap {
	t.Helper()
	cm, err := runtimesnapshot.Encode(job, runtimesnapshot.FromClusterTrainingRuntime(of))
	if err != nil {
		t.Fatal(err)
	}
	cm.UID, cm.ResourceVersion = "snapshot-uid", "1"
	return cm
}

func TestValidateCreate(t *testing.T) {
	namespaced := builders.TrainingRuntime("torch", builders.TorchSpec())
	cases := map[string]struct {
		clusterState
		job   *trainer.TrainJob
		want  string // Substring of the denial, or "" if the request is allowed.
		reads int
	}{
		"cached runtime": {
			clusterState{cached: []runtime.Object{runtimeWithVersion("1", "node")}, unavailable: true}, builders.TrainJob("a"), "", 0},
		"runtime not yet cached": {
			clusterState{live: []runtime.Object{runtimeWithVersion("1", "node")}}, builders.TrainJob("a"), "", 1},
		"cached namespaced runtime": {
			clusterState{cached: []runtime.Object{namespaced}}, builders.TrainJob("a", builders.Runtime(trainer.TrainingRuntimeKind, "torch")), "", 0},
		"namespaced runtime not yet cached": {
			clusterState{live: []runtime.Object{namespaced}}, builders.TrainJob("a", builders.Runtime(trainer.TrainingRuntimeKind, "torch")), "", 1},
		"missing runtime": {
			clusterState{}, builders.TrainJob("a"), "spec.runtimeRef.name: Not found", 1},
		"runtime exists only as a TrainingRuntime": {
			clusterState{cached: []runtime.Object{namespaced}}, builders.TrainJob("a", func(job *trainer.TrainJob) { job.Spec.RuntimeRef.Kind = nil }),
			`does not exist: to use TrainingRuntime "torch" in namespace "default", set spec.runtimeRef.kind to TrainingRuntime`, 1},
		"runtime exists only as a ClusterTrainingRuntime": {
			clusterState{cached: []runtime.Object{runtimeWithVersion("1", "node")}},
			builders.TrainJob("a", builders.Runtime(trainer.TrainingRuntimeKind, "torch")),
			"set spec.runtimeRef.kind to ClusterTrainingRuntime", 1},
		"stale cache falls back to the API server": {
			clusterState{cached: []runtime.Object{runtimeWithVersion("1", "node")}, live: []runtime.Object{runtimeWithVersion("2", "worker")}},
			builders.TrainJob("a", builders.Patches(makePatch("worker"))), "", 1},
		"invalid TrainJob with an up-to-date cache": {
			clusterState{cached: []runtime.Object{runtimeWithVersion("1", "node")}, live: []runtime.Object{runtimeWithVersion("1", "node")}},
			builders.TrainJob("a", builders.Patches(makePatch("worker"))), "worker", 1},
		"deleted runtime that is still cached": {
			clusterState{cached: []runtime.Object{runtimeWithVersion("1", "node")}}, builders.TrainJob("a"), "", 0},
		"API server unavailable": {
			clusterState{unavailable: true}, builders.TrainJob("a"), "spec.runtimeRef: failed to get", 1},
		"forbidden live read falls back to the cache": {
			clusterState{forbidden: true}, builders.TrainJob("a"), "spec.runtimeRef.name: Not found", 1},
		"reserved env with progress reporting disabled": {
			clusterState{cached: []runtime.Object{runtimeWithVersion("1", "node")}}, builders.TrainJob("a", withReservedProgressEnv), "", 0},
		"reserved env with progress reporting enabled": {
			clusterState{cached: []runtime.Object{runtimeWithVersion("1", "node")}, live: []runtime.Object{runtimeWithVersion("1", "node")}, progress: true},
			builders.TrainJob("a", withReservedProgressEnv), "reserved for progress reporting", 1},
		"external runtime kind": {
			clusterState{unavailable: true}, builders.TrainJob("a", builders.Runtime("External", "x")), "", 0},
		"unsupported runtime kind": {
			clusterState{unavailable: true}, builders.TrainJob("a", builders.Runtime("Foo", "x")), "External.trainer.kubeflow.org; ", 0},
		"empty runtime name": {
			clusterState{}, builders.TrainJob("a", builders.Runtime(trainer.TrainingRuntimeKind, "")), "spec.runtimeRef.name: Not found", 0},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			f := tc.start(t)
			response := f.review(t, PathValidateTrainJob, nil, tc.job)
			if response.Allowed != (tc.want == "") || (tc.want != "" && !strings.Contains(response.Result.Message, tc.want)) {
				t.Errorf("got allowed %v and result %+v, want denial %q", response.Allowed, response.Result, tc.want)
			}
			if f.requestCount() != tc.reads {
				t.Errorf("got %d API requests, want %d", f.requestCount(), tc.reads)
			}
		})
	}
}

func TestValidateUpdate(t *testing.T) {
	suspended := builders.TrainJob("a", builders.Suspend(true))
	snapshot := makeSnapshot(t, suspended, runtimeWithVersion("1", "node"))
	foreign := snapshot.DeepCopy()
	foreign.OwnerReferences = nil
	unreadable := snapshot.DeepCopy()
	unreadable.Data["runtime"] = "invalid"
	runtimeNow := runtimeWithVersion("9", "worker")
	cases := map[string]struct {
		clusterState
		patch string // The replicated job that the new patch targets.
		want  string
	}{
		"snapshot takes precedence over the runtime": {clusterState{cached: []runtime.Object{snapshot, runtimeNow}, unavailable: true}, "node", ""},
		"patch does not match the snapshot": {
			clusterState{cached: []runtime.Object{snapshot}, live: []runtime.Object{snapshot, runtimeNow}},
			"worker",
			"worker",
		},
		"snapshot not yet cached":                          {clusterState{live: []runtime.Object{snapshot, runtimeNow}}, "node", ""},
		"no snapshot and patch matches the runtime":        {clusterState{live: []runtime.Object{runtimeNow}}, "worker", ""},
		"no snapshot and patch does not match the runtime": {clusterState{live: []runtime.Object{runtimeNow}}, "node", "node"},
		"ConfigMap with another owner is ignored": {
			clusterState{cached: []runtime.Object{foreign}, live: []runtime.Object{foreign, runtimeNow}},
			"worker",
			"",
		},
		"corrupt snapshot does not block updates": {
			clusterState{cached: []runtime.Object{unreadable}, live: []runtime.Object{unreadable}}, "anything", "",
		},
		"missing snapshot and runtime do not block updates": {clusterState{}, "anything", ""},
		"unavailable API server does not block updates":     {clusterState{unavailable: true}, "anything", ""},
		"cached snapshot with an unavailable API server":    {clusterState{cached: []runtime.Object{snapshot}, unavailable: true}, "node", ""},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			job := suspended.DeepCopy()
			job.Spec.RuntimePatches = []trainer.RuntimePatch{makePatch(tc.patch)}
			response := tc.start(t).review(t, PathValidateTrainJob, suspended, job)
			if response.Allowed != (tc.want == "") || (tc.want != "" && !strings.Contains(response.Result.Message, tc.want)) {
				t.Errorf("got allowed %v and result %+v, want denial %q", response.Allowed, response.Result, tc.want)
			}
		})
	}
}

func TestValidateAddedQueueLabel(t *testing.T) {
	old := builders.TrainJob("a", builders.Trainer(trainer.Trainer{
		ResourceClaimsPerNode: []trainer.TrainerResourceClaim{{Name: "gpus", ResourceClaimTemplateName: "gpus"}},
	}))
	job := old.DeepCopy()
	builders.Queue("q")(job)
	state := clusterState{live: []runtime.Object{makeSnapshot(t, old, runtimeWithVersion("1", "node"))}}
	response := state.start(t).review(t, PathValidateTrainJob, old, job)
	if response.Allowed || !strings.Contains(response.Result.Message, "spec.trainer.resourceClaimsPerNode") {
		t.Errorf("got allowed %v and result %+v, want a denial for resourceClaimsPerNode", response.Allowed, response.Result)
	}
}

// The API server does not call the webhook for most changes of labels, so any user can make a stored
// TrainJob oversized.
func TestUpdateOversizedTrainJob(t *testing.T) {
	many := func(count int) map[string]string {
		entries := map[string]string{}
		for i := range count {
			entries[fmt.Sprint("key-", i)] = ""
		}
		return entries
	}
	old := builders.TrainJob("a", builders.Trainer(trainer.Trainer{}), builders.Patches(makePatch("node")))
	old.Labels = many(50_000)
	old.Labels[trainer.LabelKueueQueueName] = "queue"
	old.Status.Elastic = &trainer.ElasticStatus{}
	cases := map[string]struct {
		update func(*trainer.TrainJob)
		want   string
	}{
		"suspend": {update: builders.Suspend(true)},
		"shrink":  {update: func(job *trainer.TrainJob) { job.Labels, job.Spec.Suspend = nil, new(true) }},
		"change an immutable field": {
			update: func(job *trainer.TrainJob) { job.Spec.Trainer.Args = []string{strings.Repeat("x", 200_000)} },
			want:   "shorten metadata.labels",
		},
		"scale": {
			update: func(job *trainer.TrainJob) { job.Spec.Trainer.NumNodes = new(int32(3)) },
			want:   "shorten metadata.labels",
		},
		"change the patches": {
			update: func(job *trainer.TrainJob) {
				job.Spec.Suspend = new(true)
				job.Spec.RuntimePatches[0].TrainingRuntimeSpec.Template.Metadata = &metav1.ObjectMeta{Annotations: many(5000)}
			},
			want: "shorten metadata.labels",
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			job := old.DeepCopy()
			tc.update(job)
			response := clusterState{}.start(t).review(t, PathValidateTrainJob, old, job)
			if response.Allowed != (tc.want == "") || (tc.want != "" && !strings.Contains(response.Result.Message, tc.want)) {
				t.Errorf("got allowed %v and result %+v, want denial %q", response.Allowed, response.Result, tc.want)
			}
		})
	}
}

func TestAnnotationsDoNotBypassAdmission(t *testing.T) {
	old := builders.TrainJob("a", builders.Trainer(trainer.Trainer{Command: []string{"train"}}), builders.Suspend(true))
	old.Annotations = map[string]string{"trainer.kubeflow.org/too-large": "true"}
	state := clusterState{live: []runtime.Object{makeSnapshot(t, old, runtimeWithVersion("1", "node"))}}

	for name, update := range map[string]builders.TrainJobOption{
		"immutable field": builders.Trainer(trainer.Trainer{Command: []string{"mine"}}),
		"invalid patch":   builders.Patches(makePatch("missing")),
	} {
		job := old.DeepCopy()
		update(job)

		if state.start(t).review(t, PathValidateTrainJob, old, job).Allowed {
			t.Errorf("%s: the update was allowed", name)
		}
	}
}

func TestUpdatesWithoutLiveReads(t *testing.T) {
	f := clusterState{unavailable: true}.start(t)
	job := builders.TrainJob("a", builders.Patches(makePatch("node")))
	suspended := job.DeepCopy()
	suspended.Spec.Suspend = new(bool)
	*suspended.Spec.Suspend = true
	deleted := job.DeepCopy()
	deleted.DeletionTimestamp = &metav1.Time{Time: builders.Time(1)}
	for name, object := range map[string]*trainer.TrainJob{"suspend": suspended, "no change": job, "deleted": deleted} {
		if response := f.review(t, PathValidateTrainJob, job, object); !response.Allowed {
			t.Errorf("%s: expected the update to be allowed, got %+v", name, response.Result)
		}
	}
	if f.requestCount() > 0 {
		t.Errorf("got %d API requests, want 0", f.requestCount())
	}
}

func TestUnsupportedOperationsAndResources(t *testing.T) {
	f := clusterState{unavailable: true}.start(t)
	invalid := builders.TrainJob("a", builders.Runtime("Foo", ""))
	for _, path := range Paths() {
		for name, change := range map[string]func(*admissionv1.AdmissionRequest){
			"delete":       func(r *admissionv1.AdmissionRequest) { r.Operation = admissionv1.Delete },
			"connect":      func(r *admissionv1.AdmissionRequest) { r.Operation = admissionv1.Connect },
			"status":       func(r *admissionv1.AdmissionRequest) { r.SubResource = "status" },
			"no operation": func(r *admissionv1.AdmissionRequest) { r.Operation = "" },
		} {
			if response := f.review(t, path, nil, invalid, change); !response.Allowed || response.Patch != nil {
				t.Errorf("%s (%s): expected the request to be allowed without a patch, got %+v", name, path, response)
			}
		}
		response := f.review(t, path, nil, invalid, func(r *admissionv1.AdmissionRequest) {
			r.Resource = metav1.GroupVersionResource{Group: "batch", Version: "v1", Resource: "jobs"}
		})
		if response.Allowed || !strings.Contains(response.Result.Message, "check the rules in the webhook configuration") {
			t.Errorf("%s: expected the Job to be denied as an unsupported resource, got %+v", path, response.Result)
		}
	}
}

func TestUndecodableObjects(t *testing.T) {
	f := clusterState{}.start(t)
	for _, raw := range []string{`null`, `[]`, `{}`, `{"apiVersion":"trainer.kubeflow.org/v1alpha1","kind":"TrainingRuntime"}`,
		`{"apiVersion":"trainer.kubeflow.org/v1alpha1","kind":"TrainJob","spec":{"trainer":{"numNodes":"two"}}}`} {
		change := func(r *admissionv1.AdmissionRequest) { r.Object = runtime.RawExtension{Raw: []byte(raw)} }
		if response := f.review(t, PathMutateTrainJob, nil, builders.TrainJob("a"), change); !response.Allowed || response.Patch != nil {
			t.Errorf("expected the mutating webhook to allow %s without a patch, got %+v", raw, response)
		}
		response := f.review(t, PathValidateTrainJob, nil, builders.TrainJob("a"), change)
		if response.Allowed || response.Result.Code != http.StatusBadRequest {
			t.Errorf("expected the validating webhook to deny %s with code 400, got %+v", raw, response)
		}
	}
}

func TestSpecChangeDuringDeletion(t *testing.T) {
	f := clusterState{}.start(t)

	job := builders.TrainJob("a")
	job.DeletionTimestamp = &metav1.Time{Time: builders.Time(1)}
	changedJob := job.DeepCopy()
	changedJob.Spec.RuntimeRef.Name = "another"
	if f.review(t, PathValidateTrainJob, job, changedJob).Allowed {
		t.Error("expected the change of an immutable field to be denied")
	}

	torch := builders.TrainingRuntime("torch", builders.TorchSpec())
	torch.DeletionTimestamp = job.DeletionTimestamp
	changedRuntime := torch.DeepCopy()
	changedRuntime.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Name = "other"
	if f.review(t, PathValidateRuntime, torch, changedRuntime).Allowed {
		t.Error("expected the invalid runtime to be denied")
	}
}

func TestUndecodableStoredObjects(t *testing.T) {
	placeholder := builders.ClusterTrainingRuntime("torch", trainer.TrainingRuntimeSpec{})
	placeholder.Annotations = map[string]string{undecodable.Annotation: "ClusterTrainingRuntime torch cannot be decoded"}
	f := clusterState{cached: []runtime.Object{placeholder}, live: []runtime.Object{placeholder}}.start(t)

	job := builders.TrainJob("a", builders.Suspend(true))
	malformed := runtime.RawExtension{
		Raw: []byte(`{"apiVersion":"trainer.kubeflow.org/v1alpha1","kind":"TrainJob","spec":{"backoffLimit":1.0000000001}}`),
	}

	t.Run("a repair is allowed", func(t *testing.T) {
		for _, path := range []string{PathMutateTrainJob, PathValidateTrainJob} {
			response := f.review(t, path, job, job, func(r *admissionv1.AdmissionRequest) { r.OldObject = malformed })
			if !response.Allowed || response.Patch != nil {
				t.Errorf("%s: got %+v, want the update to be allowed without a patch", path, response)
			}
		}
	})

	t.Run("an update that does not repair is denied", func(t *testing.T) {
		response := f.review(t, PathValidateTrainJob, job, job, func(r *admissionv1.AdmissionRequest) {
			r.OldObject = malformed
			r.Object = malformed
		})
		if response.Allowed || !strings.Contains(response.Result.Message, "spec.backoffLimit") {
			t.Errorf("got %+v, want a denial that names the field", response)
		}
	})

	t.Run("a new TrainJob cannot use the runtime", func(t *testing.T) {
		response := f.review(t, PathValidateTrainJob, nil, job)
		if response.Allowed || !strings.Contains(response.Result.Message, "ClusterTrainingRuntime torch cannot be decoded") {
			t.Errorf("got %+v, want a denial that names the runtime", response)
		}
	})

	t.Run("the runtime does not block updates", func(t *testing.T) {
		patched := builders.TrainJob("a", builders.Suspend(true), builders.Patches(makePatch("node")))
		if response := f.review(t, PathValidateTrainJob, job, patched); !response.Allowed {
			t.Errorf("got %+v, want the update to be allowed", response.Result)
		}
	})
}

func TestMutate(t *testing.T) {
	f := clusterState{}.start(t)
	now := metav1.NewTime(builders.Time(60)).UTC().Format(time.RFC3339)
	job := builders.TrainJob("a", builders.TTL(60), builders.Patches(makePatch("node")))
	stamped := job.DeepCopy()
	stamped.Spec.RuntimePatches[0].Time = &metav1.Time{Time: builders.Time(60)}
	dropped := stamped.DeepCopy()
	dropped.Spec.TTLSecondsAfterFinished = nil
	cases := map[string]struct {
		old, job *trainer.TrainJob
		patch    string
		warnings int
	}{
		"create":            {nil, job, fmt.Sprintf(`[{"op":"add","path":"/spec/runtimePatches/0/time","value":%q}]`, now), 0},
		"empty patch entry": {nil, builders.TrainJob("a", builders.Patches(trainer.RuntimePatch{})), "", 0},
		"reinvocation":      {nil, stamped, "", 0},
		"no change":         {stamped, stamped, "", 0},
		"dropped TTL":       {stamped, dropped, `[{"op":"add","path":"/spec/ttlSecondsAfterFinished","value":60}]`, 1},
		"TrainJob being deleted": {stamped, func() *trainer.TrainJob {
			deleted := dropped.DeepCopy()
			deleted.DeletionTimestamp = &metav1.Time{Time: builders.Time(1)}
			return deleted
		}(), `[{"op":"add","path":"/spec/ttlSecondsAfterFinished","value":60}]`, 1},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			var old runtime.Object
			if tc.old != nil {
				old = tc.old
			}
			response := f.review(t, PathMutateTrainJob, old, tc.job)
			if !response.Allowed || len(response.Warnings) != tc.warnings {
				t.Errorf("got allowed %v and warnings %q, want allowed with %d warnings", response.Allowed, response.Warnings, tc.warnings)
			}
			if diff := cmp.Diff(tc.patch, string(response.Patch)); diff != "" {
				t.Errorf("unexpected patch (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDenialStatus(t *testing.T) {
	response := clusterState{}.start(t).review(t, PathValidateTrainJob, nil, builders.TrainJob("a"))
	status := response.Result
	if status.Code != http.StatusUnprocessableEntity || status.Reason != metav1.StatusReasonInvalid || status.Details == nil ||
		status.Details.Kind != trainer.TrainJobKind || status.Details.Name != "a" || len(status.Details.Causes) != 1 ||
		status.Details.Causes[0].Field != "spec.runtimeRef.name" {
		t.Errorf("got status %+v with details %+v, want Invalid for spec.runtimeRef.name", status, status.Details)
	}
}

func TestValidateRuntime(t *testing.T) {
	f := clusterState{}.start(t)
	invalid := builders.TorchSpec()
	invalid.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Name = "other"
	for name, tc := range map[string]struct{ valid, invalid runtime.Object }{
		"TrainingRuntime":        {builders.TrainingRuntime("torch", builders.TorchSpec()), builders.TrainingRuntime("torch", invalid)},
		"ClusterTrainingRuntime": {builders.ClusterTrainingRuntime("torch", builders.TorchSpec()), builders.ClusterTrainingRuntime("torch", invalid)},
	} {
		t.Run(name, func(t *testing.T) {
			for what, step := range map[string]struct {
				old, object runtime.Object
				allowed     bool
			}{
				"create valid":                {nil, tc.valid, true},
				"create invalid":              {nil, tc.invalid, false},
				"update valid to invalid":     {tc.valid, tc.invalid, false},
				"update invalid to valid":     {tc.invalid, tc.valid, true},
				"invalid with unchanged spec": {tc.invalid, tc.invalid, true},
			} {
				response := f.review(t, PathValidateRuntime, step.old, step.object)
				if response.Allowed != step.allowed {
					t.Errorf("%s: allowed = %v, want %v: %+v", what, response.Allowed, step.allowed, response.Result)
				}
				if !step.allowed && response.Result.Details.Kind != name {
					t.Errorf("%s: kind = %s, want %s", what, response.Result.Details.Kind, name)
				}
			}
		})
	}
}

// withReservedProgressEnv sets an environment variable that is reserved for progress reporting.
func withReservedProgressEnv(job *trainer.TrainJob) {
	job.Spec.Trainer = &trainer.Trainer{Env: []corev1.EnvVar{{Name: "KUBEFLOW_TRAINER_SERVER_URL", Value: "https://elsewhere"}}}
}
