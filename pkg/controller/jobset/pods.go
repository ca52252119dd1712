package jobset

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/readiness"
)

// podsPerCheck limits the list of pods: blocked pods mostly share one cause.
const podsPerCheck = 100

// blockedPod returns the obstacle of a pod that cannot become ready by itself, if any. It
// lists either pending or running pods, so that those of a large job do not hide each other,
// and switches phase when it finds nothing.
func (c *Controller) blockedPod(ctx context.Context, job *trainer.TrainJob, js *jobset.JobSet, running bool, now time.Time) (_ *trainer.Obstacle, runningNext bool, _ error) {
	if !slices.ContainsFunc(js.Status.ReplicatedJobsStatus, func(s jobset.ReplicatedJobStatus) bool { return s.Active > 0 }) {
		return nil, running, nil // there are no pods
	}
	phase := corev1.PodPending
	if running {
		phase = corev1.PodRunning
	}
	list, err := c.pods.Pods(js.Namespace).List(ctx, metav1.ListOptions{
		LabelSelector: labels.Set{jobset.JobSetNameKey: js.Name}.String(),
		FieldSelector: fields.Set{"status.phase": string(phase)}.String(),
		Limit:         podsPerCheck,
	})
	if err != nil {
		return nil, running, fmt.Errorf("list pods: %w", err)
	}
	kept := job.Status.Obstacle
	if found := pickBlockedPod(js, kept, list.Items, c.refusals.of(ctx, js.Namespace).mounts, now); found != nil {
		return found, running, nil
	}
	if !running && kept != nil && kept.Kind == trainer.ObstaclePod {
		return kept, true, nil
	}
	return nil, !running, nil
}

// pickBlockedPod prefers the pod that the status names already, else takes the first blocked
// one. `mounts` are the FailedMount events by pod.
func pickBlockedPod(js *jobset.JobSet, kept *trainer.Obstacle, pods []corev1.Pod, mounts map[types.UID]refusal, now time.Time) *trainer.Obstacle {
	var first *trainer.Obstacle
	for i := range pods {
		pod := &pods[i]
		block := readiness.BlockOf(pod)
		if refused, found := mounts[pod.UID]; found {
			block = readiness.Unmounted(pod, block, refused.message)
		}
		if block == nil || block.Remedy == "" || !pod.DeletionTimestamp.IsZero() || pod.CreationTimestamp.Before(&js.CreationTimestamp) {
			continue
		}
		found := &trainer.Obstacle{
			Kind: trainer.ObstaclePod, Name: pod.Name, Time: metav1.NewTime(now).Rfc3339Copy(),
			Message: fmt.Sprintf("pod %q is held up: %s; %s", pod.Name, block.Message, block.Remedy),
		}
		if known := keptFor(kept, trainer.ObstaclePod, pod.Name); known != nil {
			if withoutNumbers(known.Message) == withoutNumbers(found.Message) {
				return known // the scheduler's node counts change all the time
			}
			return found
		}
		if first == nil {
			first = found
		}
	}
	return first
}

func withoutNumbers(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsDigit(r) {
			return -1
		}
		return r
	}, text)
}
