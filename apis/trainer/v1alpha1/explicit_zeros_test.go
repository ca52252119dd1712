package v1alpha1

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"
)

// patchOf is JSON of a job with one patch of a pod.
func patchOf(pod string) string {
	return fmt.Sprintf(`{"spec":{"runtimeRef":{"name":"torch"},"runtimePatches":[{"manager":"example.com/me","trainingRuntimeSpec":`+
		`{"template":{"spec":{"replicatedJobs":[{"name":"node","template":{"spec":{"template":{"spec":%s}}}}]}}}}]}}`, pod)
}

const podPath = "/template/spec/replicatedJobs/0/template/spec/template/spec"

func read(t *testing.T, text string) *TrainJob {
	t.Helper()
	job := &TrainJob{}
	if err := json.Unmarshal([]byte(text), job); err != nil {
		t.Fatal(err)
	}
	return job
}

func TestAPatchKnowsWhatWasGivenAsZero(t *testing.T) {
	for name, tc := range map[string]struct {
		pod  string
		want []string // below the pod
	}{
		"nothing": {`{"volumes":[{"name":"a","persistentVolumeClaim":{"claimName":"b"}}]}`, nil},
		"true":    {`{"volumes":[{"name":"a","persistentVolumeClaim":{"claimName":"b","readOnly":true}}]}`, nil},
		"false":   {`{"volumes":[{"name":"a","persistentVolumeClaim":{"claimName":"b","readOnly":false}}]}`, []string{"/volumes/0/persistentVolumeClaim/readOnly"}},
		"null":    {`{"volumes":[{"name":"a","persistentVolumeClaim":{"claimName":"b","readOnly":null}}]}`, nil},
		"with white space": {`{"containers":[{"name":"node","volumeMounts":[{"name":"a","mountPath":"/a","readOnly" : ` + "\n\t" + `false}]}]}`,
			[]string{"/containers/0/volumeMounts/0/readOnly"}},
		"a number":                     {`{"volumes":[{"name":"a","gcePersistentDisk":{"pdName":"b","partition":0}}]}`, []string{"/volumes/0/gcePersistentDisk/partition"}},
		"a number written otherwise":   {`{"volumes":[{"name":"a","gcePersistentDisk":{"pdName":"b","partition":-0}}]}`, []string{"/volumes/0/gcePersistentDisk/partition"}},
		"what is a pointer":            {`{"terminationGracePeriodSeconds":0,"securityContext":{"runAsNonRoot":false,"runAsUser":0}}`, nil},
		"a quantity":                   {`{"volumes":[{"name":"a","emptyDir":{"sizeLimit":0}}]}`, nil},
		"values of maps and lists":     {`{"nodeSelector":{"a":"false"},"securityContext":{"supplementalGroups":[0]}}`, nil},
		"a field that is not known":    {`{"volumes":[{"name":"a","emptyDir":{"newlyMade":false}}]}`, nil},
		"several, and embedded fields": {`{"volumes":[{"name":"a","rbd":{"image":"c","monitors":[],"readOnly":false}},{"name":"b","csi":{"driver":"x"}}],"initContainers":[{"name":"init","volumeMounts":[{"name":"a","mountPath":"/a"},{"name":"b","mountPath":"/b","readOnly":false}]}]}`, []string{"/initContainers/0/volumeMounts/1/readOnly", "/volumes/0/rbd/readOnly"}},
	} {
		t.Run(name, func(t *testing.T) {
			var want []string
			for _, pointer := range tc.want {
				want = append(want, podPath+pointer)
			}
			job := read(t, patchOf(tc.pod))
			spec := job.Spec.RuntimePatches[0].TrainingRuntimeSpec
			if !slices.Equal(spec.ExplicitZeros, want) {
				t.Errorf("%q, want %q", spec.ExplicitZeros, want)
			}
			if n := len(spec.GivenAsZero()); n != len(want) {
				t.Errorf("%d fields are found again, want %d", n, len(want))
			}
			writtenBack(t, job, want)
		})
	}
}

// writtenBack checks that no way that an object takes loses what was given.
func writtenBack(t *testing.T, job *TrainJob, want []string) {
	t.Helper()
	asMap, err := runtime.DefaultUnstructuredConverter.ToUnstructured(job)
	if err != nil {
		t.Fatal(err)
	}
	var fromMap, fromYAML TrainJob
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(asMap, &fromMap); err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(job.DeepCopy())
	if err != nil {
		t.Fatal(err)
	}
	inYAML, err := yaml.JSONToYAML(text)
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal(inYAML, &fromYAML); err != nil {
		t.Fatal(err)
	}
	for way, back := range map[string]*TrainJob{"a copy in JSON": read(t, string(text)), "maps": &fromMap, "YAML": &fromYAML} {
		if got := back.Spec.RuntimePatches[0].TrainingRuntimeSpec.ExplicitZeros; !slices.Equal(got, want) {
			t.Errorf("after %s %q, want %q", way, got, want)
		}
		if !reflect.DeepEqual(job, back) {
			t.Errorf("%s is another job:\n%s", way, text)
		}
	}
}

// Code may change a patch that was read; then what was noted leads nowhere, or to a field
// that is set.
func TestWhatWasGivenAsZeroIsNotBelievedAgainstThePatch(t *testing.T) {
	text := patchOf(`{"volumes":[{"name":"a","persistentVolumeClaim":{"claimName":"b","readOnly":false}}]}`)
	for name, change := range map[string]func(*PodSpecPatch){
		"the field is set": func(pod *PodSpecPatch) { pod.Volumes[0].PersistentVolumeClaim.ReadOnly = true },
		"the source is another": func(pod *PodSpecPatch) {
			pod.Volumes[0].VolumeSource = corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}
		},
		"the volume is gone": func(pod *PodSpecPatch) { pod.Volumes = nil },
	} {
		t.Run(name, func(t *testing.T) {
			job := read(t, text)
			spec := job.Spec.RuntimePatches[0].TrainingRuntimeSpec
			change(spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec)
			if given := spec.GivenAsZero(); len(given) > 0 {
				t.Errorf("%v", given)
			}
			written, err := json.Marshal(job)
			if err != nil || strings.Contains(string(written), "false") {
				t.Errorf("%s (%v)", written, err)
			}
		})
	}
}

func FuzzPatchesAreReadAndWrittenAlike(f *testing.F) {
	f.Add(patchOf(`{"volumes":[{"name":"a","persistentVolumeClaim":{"claimName":"b","readOnly":false}}]}`))
	f.Add(patchOf(`{"volumes":[{"name":"a","iscsi":{"lun":0,"portals":[null]}}],"containers":[{"name":"x","volumeMounts":[{"readOnly":false}]}]}`))
	f.Add(`{"spec":{"runtimePatches":[{"trainingRuntimeSpec":{"template":false}}]}}`)
	f.Fuzz(func(t *testing.T, text string) {
		var job, again TrainJob
		if json.Unmarshal([]byte(text), &job) != nil {
			return
		}
		written, err := json.Marshal(&job)
		if err != nil {
			return // text that JSON cannot hold
		}
		if err := json.Unmarshal(written, &again); err != nil {
			t.Fatalf("%v in %s", err, written)
		}
		twice, err := json.Marshal(&again)
		if err != nil || string(twice) != string(written) {
			t.Errorf("(%v)\n%s\n%s", err, written, twice)
		}
	})
}
