package run

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// applyNodeSelector adds --node-selector to the patch of the training pods.
//
// Like --gpus, it does not apply to the other pods. An initializer requests no GPU, so it does not
// tolerate the taint of GPU nodes, and could not start on them.
func (f *jobFlags) applyNodeSelector(pod *trainer.PodSpecPatch) error {
	selector := labels.Set{}
	for _, list := range f.nodeSelector {
		for arg := range strings.SplitSeq(list, ",") {
			key, value, err := parseLabel(arg)
			if err != nil {
				return fmt.Errorf("invalid --node-selector value %q: %w", arg, err)
			}
			if other, found := selector[key]; found && other != value {
				return fmt.Errorf("invalid --node-selector value %q: a node cannot also have %s=%s: remove one of them", arg, key, other)
			}

			selector[key] = value
		}
	}

	pod.NodeSelector = labels.Merge(pod.NodeSelector, selector)

	return nil
}

// applyTolerations adds --toleration to the patch of the training pods.
func (f *jobFlags) applyTolerations(pod *trainer.PodSpecPatch) error {
	for _, arg := range f.tolerations {
		toleration, err := parseToleration(arg)
		if err != nil {
			return fmt.Errorf("invalid --toleration value %q: must be KEY[=VALUE][:EFFECT]: %w", arg, err)
		}

		if !slices.Contains(pod.Tolerations, toleration) {
			pod.Tolerations = append(pod.Tolerations, toleration)
		}
	}

	return nil
}

// parseToleration parses a taint in the syntax of kubectl taint. A part that is omitted matches any
// value or effect.
func parseToleration(arg string) (corev1.Toleration, error) {
	taint, effect, hasEffect := strings.Cut(arg, ":")
	key, value, hasValue := strings.Cut(taint, "=")

	toleration := corev1.Toleration{Key: key, Operator: corev1.TolerationOpExists, Value: value, Effect: corev1.TaintEffect(effect)}
	if hasValue {
		toleration.Operator = corev1.TolerationOpEqual
	}

	effects := []corev1.TaintEffect{corev1.TaintEffectNoSchedule, corev1.TaintEffectPreferNoSchedule, corev1.TaintEffectNoExecute}
	if hasEffect && !slices.Contains(effects, toleration.Effect) {
		return toleration, fmt.Errorf("the effect must be one of %q", effects)
	}

	return toleration, validateLabel(key, value)
}
