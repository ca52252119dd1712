package run

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestNodeFlags(t *testing.T) {
	flags := jobFlags{
		nodeSelector: []string{"nvidia.com/gpu.product=NVIDIA-L4", "spot=", "spot=,pool=b"},
		tolerations:  []string{"a", "a", "b=1", "c:NoExecute", "example.com/d=1:NoSchedule", "e="},
	}
	got := &trainer.PodSpecPatch{NodeSelector: map[string]string{"nvidia.com/gpu.product": "Tesla-T4", "zone": "a"}}
	if selectorErr, tolerationsErr := flags.applyNodeSelector(got), flags.applyTolerations(got); selectorErr != nil || tolerationsErr != nil {
		t.Fatal(selectorErr, tolerationsErr)
	}

	want := &trainer.PodSpecPatch{
		NodeSelector: map[string]string{"nvidia.com/gpu.product": "NVIDIA-L4", "spot": "", "pool": "b", "zone": "a"},
		Tolerations: []corev1.Toleration{
			{Key: "a", Operator: corev1.TolerationOpExists},
			{Key: "b", Operator: corev1.TolerationOpEqual, Value: "1"},
			{Key: "c", Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute},
			{Key: "example.com/d", Operator: corev1.TolerationOpEqual, Value: "1", Effect: corev1.TaintEffectNoSchedule},
			{Key: "e", Operator: corev1.TolerationOpEqual},
		},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected patch (-want +got):\n%s", diff)
	}
}

func TestInvalidNodeFlags(t *testing.T) {
	for args, want := range map[string]string{
		"gpu":             `--node-selector value "gpu": must be KEY=VALUE`,
		"gpu!=a":          `--node-selector value "gpu!=a"`,
		"gpu=a,b":         `--node-selector value "b": must be KEY=VALUE`,
		"gpu=L4 gpu=H100": "a node cannot also have gpu=L4",
	} {
		flags := jobFlags{nodeSelector: strings.Fields(args)}
		if err := flags.applyNodeSelector(&trainer.PodSpecPatch{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", args, err, want)
		}
	}

	// Without a key, the pods would tolerate every taint, and stay on a lost node forever.
	for _, arg := range []string{"", ":NoExecute", "=a", "a:", "a:noschedule", "a=b c", "a=b:NoSchedule-"} {
		flags := jobFlags{tolerations: []string{arg}}
		if err := flags.applyTolerations(&trainer.PodSpecPatch{}); err == nil || !strings.Contains(err.Error(), "must be KEY[=VALUE][:EFFECT]") {
			t.Errorf("%q: got error %v, want one that shows the syntax", arg, err)
		}
	}
}
