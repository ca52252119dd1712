package render

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
)

// mergeTolerations combines a pod's tolerations with those of a patch, in linear time. It may modify base.
//
// Tolerations conflict only over how long a pod stays on a node with a NoExecute taint. Kubernetes
// uses the first one that matches, so those of the patch come first. The ones that they override
// are also removed, because JobSet does not keep the order when it resumes a Job.
func mergeTolerations(base, patch []corev1.Toleration) []corev1.Toleration {
	if len(patch) == 0 {
		return base
	}

	anyValue := sets.New[string]() // The empty key matches every taint.
	oneValue := sets.New[corev1.Taint]()
	for _, t := range patch {
		if t.Effect != "" && t.Effect != corev1.TaintEffectNoExecute {
			continue
		}
		switch t.Operator {
		case corev1.TolerationOpExists:
			anyValue.Insert(t.Key)
		case corev1.TolerationOpEqual, "":
			oneValue.Insert(corev1.Taint{Key: t.Key, Value: t.Value})
		}
	}

	kept := slices.DeleteFunc(base, func(t corev1.Toleration) bool {
		sameTaint := anyValue.HasAny("", t.Key) || oneValue.Has(corev1.Taint{Key: t.Key, Value: t.Value})
		return sameTaint && t.Effect == corev1.TaintEffectNoExecute
	})

	return appendMissing(nil, slices.Concat(patch, kept), tolerationKey)
}
