package runtimesnapshot

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

func expectEqual(t *testing.T, what string, want, got any) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected %s (-want +got):\n%s", what, diff)
	}
}

func mustEncode(t *testing.T, job *trainer.TrainJob, runtime *Runtime) *corev1.ConfigMap {
	t.Helper()
	cm, err := Encode(job, runtime)
	if err != nil {
		t.Fatal(err)
	}
	return cm
}

func mustDecode(t *testing.T, cm *corev1.ConfigMap) *Runtime {
	t.Helper()
	runtime, err := Decode(cm)
	if err != nil {
		t.Fatal(err)
	}
	return runtime
}

func TestRoundTrip(t *testing.T) {
	labels := map[string]string{trainer.LabelFramework: "torch"}
	annotations := map[string]string{
		"example.com/note":                 "kept: \"quoted\"\nand more",
		corev1.LastAppliedConfigAnnotation: `{"kind":"TrainingRuntime"}`,
	}
	specs := map[string]trainer.TrainingRuntimeSpec{
		"plain": builders.PlainSpec(), "torch": builders.TorchSpec(),
		"initializers": builders.InitializerSpec(), "mpi": builders.MPISpec(),
	}
	for name, spec := range specs {
		t.Run("ClusterTrainingRuntime with "+name, func(t *testing.T) {
			runtime := builders.ClusterTrainingRuntime("r", spec, func(r *trainer.ClusterTrainingRuntime) {
				r.TypeMeta, r.Labels, r.Annotations = metav1.TypeMeta{}, labels, annotations
			})
			untouched := runtime.DeepCopy()
			cm := mustEncode(t, builders.TrainJob("a"), FromClusterTrainingRuntime(runtime))
			expectEqual(t, "input", untouched, runtime)
			expectEqual(t, "snapshot", &Runtime{
				TypeMeta: metav1.TypeMeta{APIVersion: "trainer.kubeflow.org/v1alpha1", Kind: "ClusterTrainingRuntime"},
				Metadata: Metadata{
					Name: "r", Labels: labels, Annotations: map[string]string{"example.com/note": annotations["example.com/note"]},
				},
				Spec: spec,
			}, mustDecode(t, cm))
		})
		t.Run("TrainingRuntime with "+name, func(t *testing.T) {
			runtime := builders.TrainingRuntime("r", spec, func(r *trainer.TrainingRuntime) {
				r.TypeMeta, r.Labels, r.Annotations = metav1.TypeMeta{}, labels, annotations
			})
			untouched := runtime.DeepCopy()
			cm := mustEncode(t, builders.TrainJob("a"), FromTrainingRuntime(runtime))
			expectEqual(t, "input", untouched, runtime)
			expectEqual(t, "snapshot", &Runtime{
				TypeMeta: metav1.TypeMeta{APIVersion: "trainer.kubeflow.org/v1alpha1", Kind: "TrainingRuntime"},
				Metadata: Metadata{
					Name: "r", Namespace: "default", Labels: labels,
					Annotations: map[string]string{"example.com/note": annotations["example.com/note"]},
				},
				Spec: spec,
			}, mustDecode(t, cm))
		})
	}
}

func TestEncodeTypeMeta(t *testing.T) {
	withoutType := metav1.TypeMeta{} // As returned by typed listers.
	cases := map[string]struct {
		runtime *Runtime
		want    string
	}{
		"ClusterTrainingRuntime": {
			FromClusterTrainingRuntime(builders.ClusterTrainingRuntime("r", builders.TorchSpec(),
				func(r *trainer.ClusterTrainingRuntime) { r.TypeMeta = withoutType })),
			"apiVersion: trainer.kubeflow.org/v1alpha1\nkind: ClusterTrainingRuntime\nmetadata:\n  name: r\nspec:\n",
		},
		"TrainingRuntime": {
			FromTrainingRuntime(builders.TrainingRuntime("r", builders.TorchSpec(),
				func(r *trainer.TrainingRuntime) { r.TypeMeta = withoutType })),
			"apiVersion: trainer.kubeflow.org/v1alpha1\nkind: TrainingRuntime\nmetadata:\n  name: r\n  namespace: default\nspec:\n",
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			data := mustEncode(t, builders.TrainJob("a"), tc.runtime).Data[DataKey]
			expectEqual(t, "prefix", tc.want, data[:min(len(data), len(tc.want))])
		})
	}
}

func TestEncodeConfigMap(t *testing.T) {
	job := builders.TrainJob("a", func(job *trainer.TrainJob) { job.TypeMeta = metav1.TypeMeta{} })
	runtime := FromClusterTrainingRuntime(builders.ClusterTrainingRuntime("torch", builders.TorchSpec()))
	cm := mustEncode(t, job, runtime)
	data := cm.Data[DataKey]
	expectEqual(t, "ConfigMap", &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{
			Name: "a-runtime-snapshot", Namespace: "default",
			Labels: map[string]string{"trainer.kubeflow.org/trainjob-name": "a"},
			OwnerReferences: []metav1.OwnerReference{{
				APIVersion: "trainer.kubeflow.org/v1alpha1", Kind: "TrainJob", Name: "a", UID: "a-uid",
				Controller: new(true), BlockOwnerDeletion: new(true),
			}},
		},
		Immutable: new(true),
		Data:      map[string]string{"runtime": data},
	}, cm)
	expectEqual(t, "second encoding", data, mustEncode(t, job, runtime).Data[DataKey])
}

func TestAnnotations(t *testing.T) {
	const last = corev1.LastAppliedConfigAnnotation
	cases := map[string]struct{ annotations, want map[string]string }{
		"none":                    {},
		"annotations are kept":    {map[string]string{"a": "1"}, map[string]string{"a": "1"}},
		"last-applied is removed": {map[string]string{last: "{}", "a": "1"}, map[string]string{"a": "1"}},
		"only last-applied":       {map[string]string{last: "{}"}, nil},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			runtime := builders.TrainingRuntime("r", builders.PlainSpec(), func(r *trainer.TrainingRuntime) { r.Annotations = tc.annotations })
			got := mustDecode(t, mustEncode(t, builders.TrainJob("a"), FromTrainingRuntime(runtime)))
			expectEqual(t, "annotations", tc.want, got.Metadata.Annotations)
		})
	}
}

// makeRuntimeWithSize returns a runtime whose spec is approximately the given size.
func makeRuntimeWithSize(bytes int, annotations map[string]string) *Runtime {
	spec := builders.PlainSpec()
	spec.Template.Spec.ReplicatedJobs[0].Template.Annotations = map[string]string{"fill": strings.Repeat("x", bytes)}
	return FromTrainingRuntime(builders.TrainingRuntime("big", spec, func(r *trainer.TrainingRuntime) {
		r.Labels, r.Annotations = map[string]string{"team": "vision"}, annotations
	}))
}

func TestEncodeTooLarge(t *testing.T) {
	job := builders.TrainJob("a")
	overhead := len(mustEncode(t, job, makeRuntimeWithSize(1, nil)).Data[DataKey]) - 1
	fits := mustEncode(t, job, makeRuntimeWithSize(MaxBytes-overhead, nil))
	expectEqual(t, "size of the largest snapshot", MaxBytes, len(fits.Data[DataKey]))

	for name, annotations := range map[string]map[string]string{
		"without annotations": nil,
		"with annotations":    {"a": "b", "c": strings.Repeat("d", 5000)},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Encode(job, makeRuntimeWithSize(MaxBytes-overhead+1, annotations))
			var tooLarge *TooLargeError
			if !errors.As(err, &tooLarge) {
				t.Fatalf("got error %v, want a TooLargeError", err)
			}
			expectEqual(t, "error", &TooLargeError{Kind: "TrainingRuntime", Name: "big", Bytes: MaxBytes + 1}, tooLarge)
			expectEqual(t, "message", `TrainingRuntime "big" is 1048577 bytes without its annotations, but must be at most 1048576 bytes `+
				`to fit in a snapshot`, err.Error())
		})
	}
}

func TestLargeAnnotations(t *testing.T) {
	job := builders.TrainJob("a")
	overhead := len(mustEncode(t, job, makeRuntimeWithSize(1, nil)).Data[DataKey]) - 1
	long := func(n int) string { return strings.Repeat("y", n) }
	cases := map[string]struct {
		available   int // Bytes available for annotations.
		annotations map[string]string
		kept        []string
	}{
		"all annotations fit":                 {4000, map[string]string{"a": long(1000), "b": long(1000)}, []string{"a", "b"}},
		"largest annotation is omitted first": {2000, map[string]string{"queue": "gpu", "copy": long(3000), "note": "x"}, []string{"note", "queue"}},
		"multiple annotations are omitted":    {500, map[string]string{"a": long(1000), "b": long(3000), "c": "x"}, []string{"c"}},
		"ties are broken by key":              {2000, map[string]string{"b": long(1500), "a": long(1500), "c": long(10)}, []string{"b", "c"}},
		"all annotations are omitted":         {0, map[string]string{"a": "1", "b": "2"}, nil},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			before := maps.Clone(tc.annotations)
			runtime := makeRuntimeWithSize(MaxBytes-overhead-tc.available, tc.annotations)
			cm := mustEncode(t, job, runtime)
			expectEqual(t, "second encoding", cm, mustEncode(t, job, runtime))
			got := mustDecode(t, cm)
			expectEqual(t, "kept annotations", tc.kept, slices.Sorted(maps.Keys(got.Metadata.Annotations)))
			for key, value := range got.Metadata.Annotations {
				expectEqual(t, "annotation "+key, before[key], value)
			}
			expectEqual(t, "labels", map[string]string{"team": "vision"}, got.Metadata.Labels)
			expectEqual(t, "input annotations", before, tc.annotations)
		})
	}
}

func TestEncodeErrorMessage(t *testing.T) {
	spec := trainer.TrainingRuntimeSpec{}
	spec.Template.Spec.ReplicatedJobs = append(spec.Template.Spec.ReplicatedJobs, builders.ReplicatedJob("node", ""))
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers = []corev1.Container{{
		LivenessProbe: &corev1.Probe{ProbeHandler: corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Port: intstr.IntOrString{Type: 7}}}},
	}}
	runtime := FromTrainingRuntime(builders.TrainingRuntime("r", spec))
	cm, err := Encode(builders.TrainJob("a"), runtime)
	if err == nil || cm != nil || !strings.HasPrefix(err.Error(), `failed to encode TrainingRuntime "r": `) {
		t.Errorf("got ConfigMap %v and error %v, want an error containing the runtime name", cm, err)
	}
}

func TestDecodeErrors(t *testing.T) {
	cases := map[string]struct {
		data map[string]string
		want string // Substring of the error.
	}{
		"no data":            {nil, `ConfigMap "a-runtime-snapshot" is missing data.runtime`},
		"wrong key":          {map[string]string{"runtime.yaml": "x"}, "is missing data.runtime"},
		"empty document":     {map[string]string{DataKey: ""}, `unexpected apiVersion "" and kind ""`},
		"null":               {map[string]string{DataKey: "null"}, `unexpected apiVersion "" and kind ""`},
		"invalid YAML":       {map[string]string{DataKey: "kind: [unclosed"}, "failed to decode"},
		"truncated document": {map[string]string{DataKey: "apiVersion: trainer.kubeflow.org/v1alpha1\nkind"}, "failed to decode"},
		"list":               {map[string]string{DataKey: "- a\n- b"}, "failed to decode"},
		"wrong field type":   {map[string]string{DataKey: makeRuntimeYAML("TrainingRuntime", "mlPolicy: {numNodes: many}")}, "failed to decode"},
		"wrong kind":         {map[string]string{DataKey: makeRuntimeYAML("TrainJob", "{}")}, `kind "TrainJob", expected`},
		"no kind":            {map[string]string{DataKey: "apiVersion: trainer.kubeflow.org/v1alpha1\nspec: {}"}, `kind "", expected`},
		"wrong version": {
			map[string]string{DataKey: strings.Replace(makeRuntimeYAML("TrainingRuntime", "{}"), "v1alpha1", "v9", 1)},
			`unexpected apiVersion "trainer.kubeflow.org/v9"`,
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			got, err := Decode(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "a-runtime-snapshot"}, Data: tc.data})
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got error %v, want one containing %q", err, tc.want)
			}
			if got != nil {
				t.Errorf("got runtime %v, want nil", got)
			}
		})
	}
}

// makeRuntimeYAML returns the YAML of a runtime with the given flow-style spec.
func makeRuntimeYAML(kind, spec string) string {
	return "apiVersion: trainer.kubeflow.org/v1alpha1\nkind: " + kind + "\nmetadata: {name: r}\nspec:\n  " + spec + "\n"
}

func TestNames(t *testing.T) {
	cases := map[string]struct {
		configMap string
		job       string // Empty if the ConfigMap is not a snapshot.
	}{
		"snapshot":                           {"a-runtime-snapshot", "a"},
		"TrainJob name ends with the suffix": {"a-runtime-snapshot-runtime-snapshot", "a-runtime-snapshot"},
		"other ConfigMap":                    {"a-mpi-hostfile", ""},
		"suffix only":                        {"-runtime-snapshot", ""},
		"suffix without a dash":              {"runtime-snapshot", ""},
		"suffix in the middle":               {"a-runtime-snapshot-2", ""},
		"empty":                              {"", ""},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			job, ok := TrainJobName(tc.configMap)
			expectEqual(t, "TrainJob name", tc.job, job)
			expectEqual(t, "found", tc.job != "", ok)
			if ok {
				expectEqual(t, "ConfigMap name", tc.configMap, Name(job))
			}
		})
	}
}

func TestDigest(t *testing.T) {
	expectEqual(t, "digest of the empty string", "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855", Digest(""))
	expectEqual(t, "digest of abc", "sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad", Digest("abc"))
}

func TestVerifyDigest(t *testing.T) {
	cm := mustEncode(t, builders.TrainJob("a"), FromTrainingRuntime(builders.TrainingRuntime("r", builders.TorchSpec())))
	cm.UID = "cm-uid"
	taken := Reference(cm)
	expectEqual(t, "reference", &trainer.RuntimeSnapshotReference{
		Name: "a-runtime-snapshot", UID: "cm-uid", Digest: Digest(cm.Data[DataKey]),
	}, taken)

	if err := VerifyDigest(cm, nil); err != nil {
		t.Errorf("VerifyDigest() = %v without a recorded reference, want nil", err)
	}
	if err := VerifyDigest(cm, taken); err != nil {
		t.Errorf("VerifyDigest() = %v for an unchanged snapshot, want nil", err)
	}
	replaced := cm.DeepCopy()
	replaced.UID = "another"
	if err := VerifyDigest(replaced, taken); err != nil {
		t.Errorf("VerifyDigest() = %v for a snapshot recreated with the same content, want nil", err)
	}
	edited := cm.DeepCopy()
	edited.Data[DataKey] += "# edited\n"
	err := VerifyDigest(edited, taken)
	for _, part := range []string{"a-runtime-snapshot", Digest(edited.Data[DataKey]), taken.Digest, "delete the ConfigMap"} {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("VerifyDigest() = %v for a modified snapshot, want an error containing %q", err, part)
		}
	}
}
