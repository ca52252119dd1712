package clients

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

func TestHistoryDurations(t *testing.T) {
	t.Parallel()
	server := startHistoryServer(t, t.TempDir())
	namespace := env.Namespace(t)
	user := viewerToken(t, namespace)
	env.NewRuntime(t, namespace, harness.WithHeldPods(builders.TorchSpec()))
	unschedulable := builders.TorchSpec()
	unschedulable.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.NodeSelector = map[string]string{"example.com/missing": "true"}
	env.NewNamedRuntime(t, namespace, "unschedulable", unschedulable)
	phases := func(r *history.Record) (all []timeline.Phase) {
		for _, span := range r.Timeline(time.Now()).TrainJob.Spans {
			all = append(all, span.Phase)
		}
		return all
	}

	t.Run("a TrainJob whose pods were never scheduled has no run time", func(t *testing.T) {
		t.Parallel()
		env.NewTrainJob(t, namespace, "unscheduled", builders.TTL(0), func(job *trainer.TrainJob) {
			job.Spec.RuntimeRef = trainer.RuntimeRef{Kind: new(trainer.TrainingRuntimeKind), Name: "unschedulable"}
		}, builders.Deadline(harness.OneDay))
		env.WaitForState(t, namespace, "unscheduled", trainer.TrainJobPending, corev1.PodReasonUnschedulable, harness.Timeout)
		env.SetDeadline(t, namespace, "unscheduled", 3)
		r := server.waitForRecord(t, user, namespace, "unscheduled", func(r *history.Record) string {
			if r.DeletionReason == history.DeletionReasonNone {
				return "the TrainJob is not deleted"
			}
			return ""
		})
		if r.State != trainer.TrainJobFailed || r.QueueSeconds < 3 || r.RunSeconds != 0 ||
			!slices.Equal(phases(r), []timeline.Phase{timeline.PhaseScheduling}) {
			t.Errorf("got %+v with phases %v, want a TrainJob that failed while queued", r.Summary, phases(r))
		}
	})

	t.Run("a TrainJob is suspended, resumed and deleted while running", func(t *testing.T) {
		t.Parallel()
		waitForPhase := func(phase timeline.Phase) {
			server.waitForRecord(t, user, namespace, "deleted", func(r *history.Record) string {
				if all := phases(r); len(all) == 0 || all[len(all)-1] != phase || time.Since(r.TrainJob.Status.LastTransitionTime.Time) < time.Second {
					return fmt.Sprintf("got phases %v, want the last phase to be %s for at least 1s", all, phase)
				}
				return ""
			})
		}
		job := env.NewTrainJob(t, namespace, "deleted")
		waitForPhase(timeline.PhaseRunning)
		env.PatchTrainJob(t, namespace, job.Name, `{"spec": {"suspend": true}}`)
		waitForPhase(timeline.PhaseSuspended)
		env.PatchTrainJob(t, namespace, job.Name, `{"spec": {"suspend": false}}`)
		waitForPhase(timeline.PhaseRunning)
		env.DeleteTrainJob(t, namespace, job.Name)
		r := server.waitForRecord(t, user, namespace, job.Name, func(r *history.Record) string {
			// Two pods ran before the suspension, and two after it. Their records can lag behind the TrainJob's.
			allDeleted := len(r.Pods) == 4 && !slices.ContainsFunc(r.Pods, func(p corev1.Pod) bool { return p.DeletionTimestamp == nil })
			if r.State != timeline.StateDeleted || !allDeleted {
				return fmt.Sprintf("got state %s and %d pods, want Deleted and four deleted pods", r.State, len(r.Pods))
			}
			return ""
		})
		if total := r.Deleted.Unix() - r.Created.Unix(); r.QueueSeconds < 1 || r.RunSeconds < 2 || r.QueueSeconds+r.RunSeconds != total {
			t.Errorf("got %+v, want a queue time and a run time that add up to %d seconds", r.Summary, total)
		}
		_, body, err := server.get(t.Context(), user, "/jobs/"+string(job.UID))
		page := string(body)
		if err != nil || !strings.Contains(page, "Deleted while running") || !strings.Contains(page, "Suspended for") ||
			strings.Count(page, `<td><span class="state deleted">`) != len(r.Pods) {
			t.Errorf("got error %v, want a page that shows the suspended period and %d deleted pods:\n%s", err, len(r.Pods), page)
		}
	})
}
