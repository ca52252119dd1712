package render

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
)

func TestMergeTolerations(t *testing.T) {
	type list = []corev1.Toleration
	stay := func(key string, seconds int64) corev1.Toleration {
		return corev1.Toleration{Key: key, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute, TolerationSeconds: &seconds}
	}
	short := stay(corev1.TaintNodeUnreachable, 60)
	long := stay(corev1.TaintNodeUnreachable, 1800)
	notReady := stay(corev1.TaintNodeNotReady, 60)
	everything := corev1.Toleration{Operator: corev1.TolerationOpExists}
	keyOnly := corev1.Toleration{Key: short.Key}
	otherValue := corev1.Toleration{Key: short.Key, Value: "other"}
	noSchedule := corev1.Toleration{Key: short.Key, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule}

	for name, tc := range map[string]struct{ base, patch, want list }{
		"no patch":                         {base: list{short, notReady}, want: list{short, notReady}},
		"a longer time":                    {base: list{short, notReady}, patch: list{long}, want: list{long, notReady}},
		"a shorter time":                   {base: list{long}, patch: list{short}, want: list{short}},
		"no operator and no effect":        {base: list{short, noSchedule}, patch: list{keyOnly}, want: list{keyOnly, noSchedule}},
		"the patch tolerates everything":   {base: list{short, notReady}, patch: list{everything}, want: list{everything}},
		"the runtime tolerates everything": {base: list{everything}, patch: list{short}, want: list{short, everything}},
		"another value":                    {base: list{short}, patch: list{otherValue}, want: list{otherValue, short}},
		"another effect":                   {base: list{short}, patch: list{noSchedule}, want: list{noSchedule, short}},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, mergeTolerations(tc.base, tc.patch)); diff != "" {
				t.Errorf("unexpected tolerations (-want +got):\n%s", diff)
			}
		})
	}
}
