package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/metadata"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/untrusted"
	"github.com/trainjob/controller/pkg/webhook"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/harness"
)

var (
	clusterRuntimes = trainer.SchemeGroupVersion.WithResource("clustertrainingruntimes")
	batchJobs       = batchv1.SchemeGroupVersion.WithResource("jobs")
	pods            = corev1.SchemeGroupVersion.WithResource("pods")
	configMaps      = corev1.SchemeGroupVersion.WithResource("configmaps")
	events          = corev1.SchemeGroupVersion.WithResource("events")
)

const podSpecPath = "spec.template.spec.replicatedJobs.template.spec.template.spec"

// attackedKind is a kind of object that the controller or the history server reads.
type attackedKind struct {
	resource schema.GroupVersionResource
	schema   *openAPISchema
	// base is a small valid object that the informers select.
	base map[string]any
	// check applies the size limit for custom resources. It is nil for built-in kinds.
	check func([]byte) error
	// webhooks lists the paths of the webhooks that admit the kind.
	webhooks []string
	// sample is the list or map that is tested unless TRAINJOB_LONG is set.
	sample string
}

func newAttackedKinds(t *testing.T) map[string]*attackedKind {
	t.Helper()
	spec, err := runtime.DefaultUnstructuredConverter.ToUnstructured(new(builders.TorchSpec()))
	must(t, err)
	const pod = `{restartPolicy: Never, containers: [{name: node, image: a}]}`
	kinds := map[string]*attackedKind{
		trainer.TrainJobKind: {
			resource: trainJobs, check: untrusted.CheckDocument[trainer.TrainJob],
			webhooks: []string{webhook.PathMutateTrainJob, webhook.PathValidateTrainJob},
			base: parseYAML(t, `spec: {runtimeRef: {kind: TrainingRuntime, name: `+harness.RuntimeName+`}, runtimePatches: [{manager: a.io/a,
				trainingRuntimeSpec: {template: {spec: {replicatedJobs: [{name: node,
				template: {spec: {template: {spec: {containers: [{name: node}]}}}}}]}}}}]}`),
			sample: "spec.runtimePatches.trainingRuntimeSpec.template.spec.replicatedJobs.template.spec.template.spec.volumes.projected.sources",
		},
		trainer.TrainingRuntimeKind: {
			resource: runtimes, check: untrusted.CheckDocument[trainer.TrainingRuntime], webhooks: []string{webhook.PathValidateRuntime},
			base: map[string]any{"spec": spec}, sample: podSpecPath + ".containers",
		},
		trainer.ClusterTrainingRuntimeKind: {
			resource: clusterRuntimes, check: untrusted.CheckDocument[trainer.ClusterTrainingRuntime], webhooks: []string{webhook.PathValidateRuntime},
			base: map[string]any{"spec": spec},
		},
		"JobSet": {
			resource: jobSets, check: untrusted.CheckDocument[jobset.JobSet],
			base: parseYAML(t, `spec: {replicatedJobs: [{name: node, template: {spec: {template: {spec: `+pod+`}}}}]}`),
		},
		"Job":       {resource: batchJobs, base: parseYAML(t, `spec: {suspend: true, template: {spec: `+pod+`}}`)},
		"Pod":       {resource: pods, base: parseYAML(t, `spec: `+pod), sample: "spec.volumes.projected.sources"},
		"ConfigMap": {resource: configMaps, base: map[string]any{}},
		"Event":     {resource: events, base: parseYAML(t, `{type: Warning, reason: FailedMount, involvedObject: {kind: Pod, name: a}}`)},
	}
	for name, kind := range kinds {
		kind.schema = fetchSchema(t, kind.resource.GroupVersion().WithKind(name))
		object := newObject(kind.resource, name, "a", maps.Clone(kind.base))
		object.SetLabels(map[string]string{labelStored: "true", jobset.JobSetNameKey: "a", trainer.LabelTrainJobName: "a"})
		if kind.resource == configMaps || kind.resource == jobSets { // The informers keep more of an object that a TrainJob owns.
			object.SetOwnerReferences([]metav1.OwnerReference{trainjob.OwnerReference(builders.TrainJob("a"))})
		}
		kind.base = object.Object
	}
	return kinds
}

// paths returns the lists and maps to test.
func (k *attackedKind) paths(t *testing.T) []string {
	t.Helper()
	all := k.schema.collections("")
	if k.sample != "" && !slices.Contains(all, k.sample) {
		t.Fatalf("%s is not among the %d lists and maps that were derived from the schema", k.sample, len(all))
	}
	return harness.ShortOrLong(slices.DeleteFunc(slices.Clone(all), func(path string) bool { return path != k.sample }), all)
}

// worstCases returns the largest object for a path. If that exceeds the size limit, it also returns one just within the
// limit, which costs the most to process.
func (k *attackedKind) worstCases(path string, f filling) []map[string]any {
	largest, entries := k.schema.fill(k.base, path, f)
	if k.check == nil || k.check(toJSON(largest)) == nil {
		return []map[string]any{largest}
	}
	within, beyond := 1, entries
	for beyond-within > beyond/20+1 {
		f.maxEntries = (within + beyond) / 2
		if beyond > 8*within {
			f.maxEntries = max(beyond/4, within+1)
		}
		if object, _ := k.schema.fill(k.base, path, f); k.check(toJSON(object)) == nil {
			within = f.maxEntries
		} else {
			beyond = f.maxEntries
		}
	}
	f.maxEntries = within
	accepted, _ := k.schema.fill(k.base, path, f)
	return []map[string]any{largest, accepted}
}

// create creates an object under the given name. The response contains only metadata, so that it is cheap to decode.
func (k *attackedKind) create(t *testing.T, namespace, name string, content map[string]any, dryRun ...string) error {
	t.Helper()
	object := &unstructured.Unstructured{Object: content}
	object.SetName(name)
	path := "/apis/" + k.resource.GroupVersion().String()
	if k.resource.Group == "" {
		path = "/api/v1"
	}
	if k.resource == events {
		must(t, unstructured.SetNestedField(content, namespace, "involvedObject", "namespace"))
	}
	request := env.Core.Discovery().RESTClient().Post().AbsPath(path).NamespaceIfScoped(namespace, k.resource != clusterRuntimes).
		Resource(k.resource.Resource).SetHeader("Content-Type", runtime.ContentTypeJSON).
		SetHeader("Accept", "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1")
	for _, value := range dryRun {
		request.Param("dryRun", value)
	}
	return request.Body(toJSON(content)).Do(t.Context()).Error()
}

func deleteAll(t *testing.T, resource schema.GroupVersionResource, namespace string, selector metav1.ListOptions) {
	t.Helper()
	must(t, metadata.NewForConfigOrDie(env.Config).Resource(resource).Namespace(namespace).
		DeleteCollection(context.Background(), metav1.DeleteOptions{PropagationPolicy: new(metav1.DeletePropagationBackground)}, selector))
}

// newStoredTrainJob creates a TrainJob for the runtime with the same name, without the webhooks.
func newStoredTrainJob(t *testing.T, namespace, name, runtimeKind string) *trainer.TrainJob {
	t.Helper()
	return env.NewTrainJob(t, namespace, name, builders.Runtime(runtimeKind, name), func(job *trainer.TrainJob) {
		job.Labels = map[string]string{labelStored: "true"}
	})
}

// forgeSnapshot creates a TrainJob and writes its snapshot.
func forgeSnapshot(t *testing.T, namespace, name, text string) {
	t.Helper()
	cm, err := runtimesnapshot.Encode(newStoredTrainJob(t, namespace, name, trainer.TrainingRuntimeKind), &runtimesnapshot.Runtime{})
	must(t, err)
	cm.Data[runtimesnapshot.DataKey] = text
	_, err = env.Core.CoreV1().ConfigMaps(namespace).Create(t.Context(), cm, metav1.CreateOptions{})
	must(t, err)
}

// waitForResult waits until the controller has processed a TrainJob and its runtime, and returns the status.
func waitForResult(t *testing.T, namespace, name string) trainer.TrainJobStatus {
	t.Helper()
	var job struct{ Status trainer.TrainJobStatus }
	eventually(t, func() string {
		data, err := env.Trainer.TrainerV1alpha1().RESTClient().Get().Namespace(namespace).Resource("trainjobs").Name(name).DoRaw(t.Context())
		must(t, err)
		if must(t, json.Unmarshal(data, &job)); job.Status.Reason == "" || job.Status.Reason == trainer.ReasonWaitingForRuntime {
			return fmt.Sprintf("TrainJob %s has the reason %q", name, job.Status.Reason)
		}
		return ""
	})
	return job.Status
}

// TestWorstCases fills each list and map in the schemas of the objects that a tenant can write, and sends the result through
// each route. Without TRAINJOB_LONG, it tests a sample.
func TestWorstCases(t *testing.T) {
	v, kinds := newVictims(t), newAttackedKinds(t)
	for _, name := range slices.Sorted(maps.Keys(kinds)) {
		kind := kinds[name]
		paths := kind.paths(t)
		if len(paths) == 0 {
			continue
		}
		if len(kind.webhooks) > 0 {
			t.Run("admission/"+name, func(t *testing.T) { attackWebhooks(t, v, kind, paths) })
		}
		// Each path needs up to four TrainJobs or two runtimes, which must fit in the quota.
		for i, batch := range slices.Collect(slices.Chunk(paths, 2)) {
			mode := listMode(i%2 == 1)
			t.Run(fmt.Sprintf("stored/%s/%d", name, i), func(t *testing.T) { attackInformers(t, v, kind, batch, mode) })
			if name == trainer.TrainingRuntimeKind {
				t.Run(fmt.Sprintf("snapshot/%s/%d", name, i), func(t *testing.T) { attackSnapshots(t, v, kind, batch, mode) })
			}
		}
	}
}

func attackWebhooks(t *testing.T, v *victims, kind *attackedKind, paths []string) {
	namespace := v.tenant.namespace // It has a runtime, so TrainJobs are rendered.
	for _, path := range paths {
		var requests sync.WaitGroup
		for _, f := range []filling{{}, {empty: true}, {empty: true, longNames: true}} {
			for _, object := range kind.worstCases(path, f) {
				for _, url := range kind.webhooks {
					requests.Go(func() { v.review(t, url, kind.resource, namespace, toJSON(object)) })
				}
			}
		}
		if requests.Wait(); v.processes[0].PeakMemory(t) > v.processes[0].limit {
			v.expectUnharmed(t, path)
			v.restart(t, streamingLists)
		}
	}
	v.expectUnharmed(t, fmt.Sprintf("after %d lists and maps", len(paths)))
}

func attackInformers(t *testing.T, v *victims, kind *attackedKind, paths []string, mode listMode) {
	namespace := newAttackerNamespace(t)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	defer deleteAll(t, clusterRuntimes, "", metav1.ListOptions{LabelSelector: labelStored})
	stored := 0
	for _, path := range paths {
		// The API server takes minutes to report an error for each of many invalid entries, so try a few first.
		few, _ := kind.schema.fill(kind.base, path, filling{maxEntries: 3})
		if err := kind.create(t, namespace, "few", few, metav1.DryRunAll); err != nil {
			t.Logf("%s: not stored: %.200v", path, err)
			continue
		}
		for _, object := range kind.worstCases(path, filling{}) {
			name := fmt.Sprint("attack-", stored)
			if err := kind.create(t, namespace, name, object); err != nil {
				t.Logf("%s: not stored: %.200v", path, err)
				continue
			}
			stored++
			switch kind.resource {
			case runtimes, clusterRuntimes:
				newStoredTrainJob(t, namespace, name, object["kind"].(string))
				fallthrough
			case trainJobs:
				t.Logf("%s: stored: %s", path, waitForResult(t, namespace, name).Reason)
			default:
				t.Logf("%s: stored", path)
			}
		}
	}
	if stored > 0 {
		v.expectUnharmedAcrossRestarts(t, mode)
	} else if slices.Contains(paths, kind.sample) {
		t.Error("the API server rejected all objects")
	}
}

func attackSnapshots(t *testing.T, v *victims, kind *attackedKind, paths []string, mode listMode) {
	namespace := newAttackerNamespace(t)
	for i, path := range paths {
		objects := kind.worstCases(path, filling{empty: true})
		// A leading comment turns JSON into flow-style YAML. The last object is just within the limits of the YAML parser.
		yaml, _ := kind.schema.fill(kind.base, path, filling{empty: true, maxEntries: 30_000})
		texts := []string{"#\n" + string(toJSON(objects[0])), "#\n" + string(toJSON(yaml))}
		for _, object := range objects {
			texts = append(texts, string(toJSON(object)))
		}
		for k, text := range texts {
			forgeSnapshot(t, namespace, fmt.Sprintf("attack-%d-%d", i, k), text)
		}
		for k := range texts {
			waitForResult(t, namespace, fmt.Sprintf("attack-%d-%d", i, k))
		}
	}
	v.expectUnharmedAcrossRestarts(t, mode)
}

// TestMemoryAttacks runs attacks that need several objects or requests, each against new processes.
func TestMemoryAttacks(t *testing.T) {
	v, kinds := newVictims(t), newAttackedKinds(t)
	job, runtime := kinds[trainer.TrainJobKind], kinds[trainer.TrainingRuntimeKind]
	emptyJobs, _ := runtime.schema.fill(runtime.base, "spec.template.spec.replicatedJobs", filling{empty: true})
	run := func(name string, attack func(t *testing.T, namespace string)) {
		t.Run(name, func(t *testing.T) {
			v.restart(t, streamingLists)
			attack(t, newAttackerNamespace(t))
			v.expectUnharmedAcrossRestarts(t, harness.ShortOrLong(nil, []listMode{streamingLists, pagedLists})...)
		})
	}

	run("snapshots", func(t *testing.T, namespace string) {
		for name, prefix := range map[string]string{"json": "", "yaml": "#\n"} {
			forgeSnapshot(t, namespace, name, prefix+string(toJSON(emptyJobs)))
			if got := waitForResult(t, namespace, name); got.Reason != trainer.ReasonSnapshotInvalid {
				t.Errorf("%s: got reason %s with message %q, want SnapshotInvalid", name, got.Reason, got.Message)
			}
		}
	})
	run("webhook port", func(t *testing.T, namespace string) {
		const want = "shorten spec.template.spec.replicatedJobs"
		if got := v.review(t, webhook.PathValidateRuntime, runtimes, namespace, toJSON(emptyJobs)); !strings.Contains(got, want) {
			t.Errorf("got response %.300s, want it to contain %q", got, want)
		}
	})
	run("stored TrainJob", func(t *testing.T, namespace string) { testStoredOversizedTrainJob(t, job, namespace) })
	run("events", func(t *testing.T, namespace string) {
		for i := range harness.ShortOrLong(2, 100) {
			name, event := fmt.Sprint("attack-", i), maps.Clone(kinds["Event"].base)
			if i%5 < 2 {
				name += strings.Repeat("x", 480_000)
			} else {
				event["message"] = strings.Repeat("x", 1_400_000)
			}
			must(t, kinds["Event"].create(t, namespace, name, event))
		}
	})
	if harness.ShortOrLong(true, false) {
		return
	}
	run("dry run", func(t *testing.T, namespace string) {
		object, _ := job.schema.fill(job.base, strings.TrimSuffix(job.sample, ".projected.sources"), filling{empty: true})
		patches := object["spec"].(map[string]any)["runtimePatches"].([]any)
		object["spec"].(map[string]any)["runtimePatches"], object["metadata"] = slices.Repeat(patches, 3), map[string]any{}
		if err := job.create(t, namespace, "attack", object, metav1.DryRunAll); err == nil {
			t.Error("expected the TrainJob to be rejected")
		}
	})
	run("concurrent reviews", func(t *testing.T, namespace string) {
		must(t, runtime.create(t, namespace, harness.RuntimeName, runtime.worstCases(runtime.sample, filling{})[1]))
		var requests sync.WaitGroup
		for range 300 {
			requests.Go(func() { v.review(t, webhook.PathValidateTrainJob, trainJobs, namespace, toJSON(job.base)) })
		}
		v.tenant.start(t)
		requests.Wait()
	})
	run("full quota", func(t *testing.T, namespace string) { fillQuota(t, kinds, namespace) })
}

// testStoredOversizedTrainJob checks that a TrainJob that predates the size limit gets an error, loses nothing, and can be deleted.
func testStoredOversizedTrainJob(t *testing.T, kind *attackedKind, namespace string) {
	env.NewRuntime(t, namespace, builders.TorchSpec())
	object, _ := kind.schema.fill(kind.base, kind.sample, filling{maxEntries: 100_000})
	(&unstructured.Unstructured{Object: object}).SetFinalizers([]string{"example.com/hold"})
	must(t, kind.create(t, namespace, name, object))
	if got, want := waitForResult(t, namespace, name).Message, "shorten spec.runtimePatches."; !strings.Contains(got, want) {
		t.Errorf("got message %q, want it to contain %q", got, want)
	}
	jobs := env.Dynamic.Resource(trainJobs).Namespace(namespace)
	patch := func(text string) *unstructured.Unstructured {
		patched, err := jobs.Patch(t.Context(), name, types.MergePatchType, []byte(text), metav1.PatchOptions{})
		must(t, err)
		return patched
	}
	stored := patch(`{"metadata":{"labels":{"` + labelStored + `":null}},"spec":{"suspend":true}}`) // The webhooks apply from here on.
	patches := func(object map[string]any) string {
		return string(toJSON(object["spec"].(map[string]any)["runtimePatches"]))
	}
	if patches(stored.Object) != patches(object) || len(stored.GetAnnotations()) > 0 {
		t.Errorf("the stored TrainJob was modified: it has the annotations %v and %d bytes of patches",
			stored.GetAnnotations(), len(patches(stored.Object)))
	}

	copied := map[string]any{"apiVersion": object["apiVersion"], "kind": object["kind"], "spec": object["spec"]}
	if err := kind.create(t, namespace, "copy", copied); !apierrors.IsRequestEntityTooLargeError(err) {
		t.Errorf("creating a copy: got error %.300v, want RequestEntityTooLarge", err)
	}
	must(t, jobs.Delete(t.Context(), name, metav1.DeleteOptions{}))
	patch(`{"metadata":{"finalizers":null}}`)
	env.WaitForDeleted(t, namespace, name)
}

// fillQuota creates as many of the most expensive accepted objects as the documented quota allows.
func fillQuota(t *testing.T, kinds map[string]*attackedKind, namespace string) {
	// fill stops at the quota. Each object is different, so that none is deduplicated.
	fill := func(kindName, path string, edit func(object map[string]any, i int)) {
		kind := kinds[kindName]
		cases := kind.worstCases(path, filling{})
		for i := 0; ; i++ {
			object := cases[len(cases)-1]
			edit(object, i)
			err := kind.create(t, namespace, fmt.Sprint("attack-", i), object)
			if apierrors.IsForbidden(err) && strings.Contains(err.Error(), "exceeded quota") {
				t.Logf("created %d objects of kind %s", i, kindName)
				return
			}
			must(t, err)
		}
	}
	// The garbage collector ignores an owner whose kind it does not know, but the informers do not look at the version.
	orphan := func(object map[string]any, _ int) {
		owner := trainjob.OwnerReference(builders.TrainJob("a"))
		owner.APIVersion = trainer.GroupName + "/v0"
		(&unstructured.Unstructured{Object: object}).SetOwnerReferences([]metav1.OwnerReference{owner})
	}
	fill("JobSet", "spec.replicatedJobs", orphan)
	fill("ConfigMap", "metadata.labels", func(object map[string]any, i int) {
		orphan(object, i)
		object["metadata"].(map[string]any)["labels"] = map[string]any{trainer.LabelTrainJobName: "a"}
		object["data"] = map[string]any{runtimesnapshot.DataKey: fmt.Sprint(i, strings.Repeat("x", worstCaseBytes))}
	})
	fill(trainer.TrainingRuntimeKind, kinds[trainer.TrainingRuntimeKind].sample, func(map[string]any, int) {})
	fill(trainer.TrainJobKind, kinds[trainer.TrainJobKind].sample, func(object map[string]any, _ int) {
		must(t, unstructured.SetNestedField(object, "attack-0", "spec", "runtimeRef", "name"))
	})
}
