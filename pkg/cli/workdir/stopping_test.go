package workdir

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestStopDeadline(t *testing.T) {
	start := time.Now()
	deleted := func(remaining time.Duration) metav1.ObjectMeta {
		return metav1.ObjectMeta{DeletionTimestamp: &metav1.Time{Time: start.Add(remaining)}}
	}

	for name, tc := range map[string]struct {
		meta metav1.ObjectMeta
		want time.Duration
	}{
		"the pod is not deleted yet":     {want: time.Minute},
		"it is deleted during the wait":  {meta: deleted(70 * time.Second), want: 70 * time.Second},
		"the user's clock is ahead":      {meta: deleted(-time.Minute), want: time.Minute},
		"the pod is left on a lost node": {meta: deleted(-time.Hour), want: -time.Hour},
	} {
		pod := &corev1.Pod{ObjectMeta: tc.meta, Spec: corev1.PodSpec{TerminationGracePeriodSeconds: new(int64(60))}}
		if got := stopDeadline(pod, start).Sub(start); got != tc.want {
			t.Errorf("%s: got %s, want %s", name, got, tc.want)
		}
	}
}
