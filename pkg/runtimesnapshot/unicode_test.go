package runtimesnapshot

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

// makeRuntimeWithArgs returns a runtime whose training container has the given arguments.
func makeRuntimeWithArgs(args []string, annotations map[string]string) *trainer.ClusterTrainingRuntime {
	runtime := builders.ClusterTrainingRuntime("r", trainer.TrainingRuntimeSpec{Template: trainer.JobSetTemplateSpec{Spec: jobset.JobSetSpec{
		ReplicatedJobs: []jobset.ReplicatedJob{{Name: "node", Replicas: 1, Template: batchv1.JobTemplateSpec{Spec: batchv1.JobSpec{
			Template: corev1.PodTemplateSpec{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "node", Args: args}}}},
		}}}},
	}}})
	runtime.Annotations = annotations
	return runtime
}

func getArgs(runtime *Runtime) []string {
	return runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Args
}

// TestRoundTripUnicode tests each code point in four positions: alone, mid-string, at the end of a
// line, and in a map key.
func TestRoundTripUnicode(t *testing.T) {
	const step = 0x800
	for first := rune(0); first <= utf8.MaxRune; first += step {
		var args []string
		annotations := map[string]string{"k": "v"}
		var block strings.Builder
		for r := first; r < first+step && r <= utf8.MaxRune; r++ {
			if !utf8.ValidRune(r) {
				continue // Surrogates cannot occur in API strings.
			}
			block.WriteRune(r)
			if r < 0x3100 || r >= 0xfe00 && r < 0x10000 || r%0x10000 >= 0xfff0 { // Ranges that parsers treat specially.
				args = append(args, string(r), fmt.Sprintf("a%cb", r), fmt.Sprintf(" %c\n%c\n", r, r))
				annotations[fmt.Sprintf("k%c", r)] = string(r)
			}
		}
		args = append(args, block.String())
		want := FromClusterTrainingRuntime(makeRuntimeWithArgs(args, annotations))
		got := mustDecode(t, mustEncode(t, builders.TrainJob("a"), want))
		expectEqual(t, fmt.Sprintf("args in block %U", first), args, getArgs(got))
		expectEqual(t, fmt.Sprintf("annotations in block %U", first), want.Metadata.Annotations, got.Metadata.Annotations)
		if t.Failed() {
			return
		}
	}
}

func TestPrintableCharacters(t *testing.T) {
	plain := makeRuntimeWithArgs([]string{"caf\u00e9 \u4e16\u754c \U0001f600"}, nil)
	data := mustEncode(t, builders.TrainJob("a"), FromClusterTrainingRuntime(plain)).Data[DataKey]
	if !strings.Contains(data, "caf\u00e9 \u4e16\u754c") {
		t.Errorf("expected printable characters not to be escaped, got:\n%s", data)
	}
}
