package validation

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

// A message about each entry of a list must not copy the same long name each time.
func TestMessagesDoNotMultiplyNames(t *testing.T) {
	const entries, nameBytes = 1000, 300_000
	long := strings.Repeat("x", nameBytes)
	patch := func(value string) trainer.RuntimePatch {
		metadata := &metav1.ObjectMeta{Annotations: map[string]string{}}
		for i := range entries {
			metadata.Annotations[fmt.Sprint("a", i)] = value
		}
		template := &trainer.JobSetTemplatePatch{Metadata: metadata}
		return trainer.RuntimePatch{Manager: value + long, TrainingRuntimeSpec: &trainer.TrainingRuntimeSpecPatch{Template: template}}
	}
	cases := map[string]struct {
		patches []trainer.RuntimePatch
		change  specChange
	}{
		"manager and conflicting annotations": {
			patches: []trainer.RuntimePatch{patch("a"), patch("b")},
			change:  func(*trainer.TrainingRuntimeSpec) {},
		},
		"volume and mounts of other volumes": {change: func(spec *trainer.TrainingRuntimeSpec) {
			pod := getPodSpec(spec, "node")
			pod.Volumes = []corev1.Volume{{Name: long}}
			for i := range entries {
				pod.Containers[0].VolumeMounts = append(pod.Containers[0].VolumeMounts, corev1.VolumeMount{Name: "a", MountPath: fmt.Sprint("/", i)})
			}
		}},
		"priority class and replicated jobs without it": {change: func(spec *trainer.TrainingRuntimeSpec) {
			getPodSpec(spec, "node").PriorityClassName = long
			spec.Scheduling = &trainer.Scheduling{}
			for i := range entries {
				spec.Template.Spec.ReplicatedJobs = append(spec.Template.Spec.ReplicatedJobs, builders.ReplicatedJob(fmt.Sprint("a", i), "", "a"))
			}
		}},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			job, snapshot := builders.TrainJob("a", builders.Patches(tc.patches...)), torch(tc.change)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			review := ValidateCreate(job, snapshot)
			runtime.ReadMemStats(&after)
			if len(review.Errors)+len(review.Warnings) == 0 {
				t.Error("got no errors or warnings")
			}
			if allocated := after.TotalAlloc - before.TotalAlloc; allocated >= entries*nameBytes {
				t.Errorf("allocated %d MiB, which is enough for a copy of the name for each entry", allocated>>20)
			}
		})
	}
}
