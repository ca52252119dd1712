package inspect

import (
	"encoding/xml"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/builders"
)

func at(seconds int) metav1.Time { return metav1.NewTime(builders.At(seconds)) }

// life is a job of one pod that failed, was restarted, and completed.
func life() *Objects {
	job := builders.TrainJob("bert", builders.State(trainer.TrainJobComplete, "Done", builders.At(90)))
	job.CreationTimestamp = at(0)
	job.Status.StartTime, job.Status.FirstRunningTime = ptr.To(at(2)), ptr.To(at(10))
	pod := func(name string, created, placed, started, ended int, code int32) corev1.Pod {
		p := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, CreationTimestamp: at(created), Labels: map[string]string{
			"jobset.sigs.k8s.io/replicatedjob-name": "node", "batch.kubernetes.io/job-completion-index": "0"}}}
		p.Spec.NodeName = "gpu-1"
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionTrue, LastTransitionTime: at(placed)}}
		p.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "node", State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{
			StartedAt: at(started), FinishedAt: at(ended), ExitCode: code}}}}
		return p
	}
	return &Objects{
		Job:  job,
		Pods: []corev1.Pod{pod("second", 50, 51, 55, 88, 0), pod("first", 3, 5, 10, 45, 1)},
		Jobs: []batchv1.Job{{ObjectMeta: metav1.ObjectMeta{Name: "bert-node-0", CreationTimestamp: at(49), Labels: map[string]string{trainjob.LabelRestartAttempt: "1"}}}},
		Events: []corev1.Event{
			{Type: "Warning", Reason: "BackOff", Message: "<b>again</b>", LastTimestamp: at(46), InvolvedObject: corev1.ObjectReference{Kind: "Pod", Name: "first"}},
			{Type: "Normal", Reason: "Pulled", LastTimestamp: at(9), InvolvedObject: corev1.ObjectReference{Kind: "Pod", Name: "first"}},
		},
	}
}

func TestTheTimelineTellsALifeInItsOrder(t *testing.T) {
	timeline := TimelineOf(life(), builders.At(1000))
	if !slices.IsSortedFunc(timeline.Moments, func(a, b Moment) int { return a.Time.Compare(b.Time.Time) }) {
		t.Errorf("moments out of order: %+v", timeline.Moments)
	}
	var reported []string
	for _, m := range timeline.Moments {
		reported = append(reported, m.What)
	}
	story := strings.Join(reported, "; ")
	from := 0
	for _, part := range []string{"created", "started", "placed on node gpu-1", "running for the first time", "ended with exit code 1",
		"BackOff", "created anew, restart 1", "ended with exit code 0", "Complete (Done)"} {
		i := strings.Index(story[from:], part)
		if i < 0 {
			t.Fatalf("%q is missing, or in the wrong place, in: %s", part, story)
		}
		from += i
	}
	if strings.Contains(story, "Pulled") {
		t.Errorf("ordinary events are shown: %s", story)
	}
	if !timeline.End.Equal(ptr.To(at(90))) {
		t.Errorf("the timeline ends at %v, not with the job", timeline.End)
	}
	if len(timeline.Rows) != 3 {
		t.Fatalf("rows %+v, want the job and its two pods", timeline.Rows)
	}
	first := timeline.Rows[1]
	want := []Span{{Waiting, at(3), at(5)}, {Starting, at(5), at(10)}, {Failed, at(10), at(45)}}
	if !slices.EqualFunc(first.Spans, want, func(a, b Span) bool {
		return a.Phase == b.Phase && a.Start.Equal(&b.Start) && a.End.Equal(&b.End)
	}) {
		t.Errorf("spans of the first pod %+v, want %+v", first.Spans, want)
	}
}

// Times come from machines whose clocks differ.
func TestNoSpanEndsBeforeItBegins(t *testing.T) {
	o := life()
	o.Pods[0].CreationTimestamp, o.Job.Status.FirstRunningTime = at(80), ptr.To(at(1))
	for _, row := range TimelineOf(o, builders.At(20)).Rows {
		for _, span := range row.Spans {
			if span.End.Before(&span.Start) {
				t.Errorf("%s: %+v", row.Name, span)
			}
		}
	}
}

func TestThePictureIsWellFormedWhateverNamesAndMessagesAre(t *testing.T) {
	o := life()
	o.Job.Name = `<script>alert("1")</script>&`
	picture := TimelineOf(o, builders.At(100)).SVG()
	if strings.Contains(picture, "<script") {
		t.Error("a name is not text in the picture")
	}
	bars := 0
	decoder := xml.NewDecoder(strings.NewReader(picture))
	for {
		token, err := decoder.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatalf("%v in:\n%s", err, picture)
		}
		if start, ok := token.(xml.StartElement); ok && start.Name.Local == "rect" {
			bars++
		}
	}
	// The background, the legend, three spans a pod and three of the job.
	if want := 1 + 4 + 9; bars != want {
		t.Errorf("%d rectangles, want %d", bars, want)
	}
}
