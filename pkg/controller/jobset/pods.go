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

// podsALook is how many pods of a job are read in one look. Pods that are held up are mostly
// held up by the same.
const podsALook = 100

// heldPod is the obstacle of a job that has pods of which one cannot become ready by itself,
// nil if none is known. A look reads the pods of one phase: of a large job, those that are
// pending would else be lost among those that run. Where it finds nothing, the next look
// reads the others, and until then counts what was found before.
func (c *Controller) heldPod(ctx context.Context, job *trainer.TrainJob, js *jobset.JobSet, last *look, now time.Time) (*trainer.Obstacle, error) {
	if !slices.ContainsFunc(js.Status.ReplicatedJobsStatus, func(s jobset.ReplicatedJobStatus) bool { return s.Active > 0 }) {
		return nil, nil // there are no pods
	}
	phase := corev1.PodPending
	if last.running {
		phase = corev1.PodRunning
	}
	list, err := c.pods.Pods(js.Namespace).List(ctx, metav1.ListOptions{
		LabelSelector: labels.Set{jobset.JobSetNameKey: js.Name}.String(),
		FieldSelector: fields.Set{"status.phase": string(phase)}.String(),
		Limit:         podsALook,
	})
	if err != nil {
		return nil, fmt.Errorf("list pods: %w", err)
	}
	kept := job.Status.Obstacle
	if found := judgePods(js, kept, list.Items, c.refusals.of(ctx, js.Namespace).mounts, now); found != nil {
		return found, nil
	}
	last.running = !last.running
	if last.running && kept != nil && kept.Kind == trainer.ObstaclePod {
		return kept, nil
	}
	return nil, nil
}

// judgePods names one of the pods of a JobSet that are held up: the one that the status names
// already, if it still is, else the first. `mounts` is what was told of their volumes.
func judgePods(js *jobset.JobSet, kept *trainer.Obstacle, pods []corev1.Pod, mounts map[types.UID]refusal, now time.Time) *trainer.Obstacle {
	var first *trainer.Obstacle
	for i := range pods {
		pod := &pods[i]
		block := readiness.BlockOf(pod)
		if told, found := mounts[pod.UID]; found {
			block = readiness.Unmounted(pod, block, told.message)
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
				return known // how many nodes lack what changes all the time, and is no news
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
