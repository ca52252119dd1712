package cli

import (
	"bytes"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/inspect"
)

func TestWatchWithoutTerminal(t *testing.T) {
	var out bytes.Buffer
	show := (&watchOptions{options: &options{IOStreams: genericiooptions.IOStreams{Out: &out}}}).lineRenderer()
	pending := &inspect.Status{Name: "bert", State: trainer.TrainJobPending}
	blocked := &inspect.Status{Name: "bert", State: trainer.TrainJobPending, Pods: []inspect.Pod{{Ready: true}, {}},
		Reason: "Unschedulable", Message: "no\nnodes"}
	running := &inspect.Status{Name: "bert", State: trainer.TrainJobRunning, Reason: "PodsReady",
		Pods: []inspect.Pod{{State: "Succeeded"}, {Ready: true}, {Ready: true}, {State: "Failed"}, {State: "Terminating", Ready: true}}}
	restarted := &inspect.Status{Name: "bert", State: trainer.TrainJobRunning, Reason: "PodsReady", Restarts: 1,
		Message: "A sidecar keeps the pod running", BlockedBy: &trainer.Blocker{Kind: "Pod"}}
	for _, statuses := range [][]*inspect.Status{{pending}, {pending}, {blocked}, {running}, {restarted}, {}} {
		if err := show(t.Context(), statuses, false); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	for line := range strings.Lines(out.String()) {
		_, text, _ := strings.Cut(strings.TrimSpace(line), "/bert ")
		got = append(got, text)
	}
	want := []string{
		"Pending", "Pending Unschedulable 1/2 ready: no nodes", "Running PodsReady 2/2 ready, 1 succeeded, 1 failed, 1 terminating",
		"Running PodsReady (attempt 2): A sidecar keeps the pod running", "deleted",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected lines (-want +got):\n%s", diff)
	}
}

func TestWatchExitOnFinish(t *testing.T) {
	complete, failed := &inspect.Status{State: trainer.TrainJobComplete}, &inspect.Status{State: trainer.TrainJobFailed}
	named := &watchOptions{names: []string{"a"}}
	for _, test := range []struct {
		s            *watchOptions
		statuses     []*inspect.Status
		done, failed bool
	}{
		{named, []*inspect.Status{complete}, true, false},
		{named, []*inspect.Status{complete, failed}, true, true},
		{named, []*inspect.Status{failed, {State: trainer.TrainJobRunning}}, false, true},
		{&watchOptions{}, []*inspect.Status{complete}, false, false},
	} {
		if done, failed := test.s.allFinished(test.statuses); done != test.done || failed != test.failed {
			t.Errorf("allFinished(%d statuses) = %t, %t, want %t, %t", len(test.statuses), done, failed, test.done, test.failed)
		}
	}
}

func TestFitToTerminal(t *testing.T) {
	for name, tc := range map[string]struct {
		page string
		want []string
	}{
		"indents wrapped lines": {
			page: "Why:  0/2 nodes are free: 2 lack GPUs\n", want: []string{"Why:  0/2 nodes are", "      free: 2 lack", "      GPUs"},
		},
		"breaks a long word": {
			page: strings.Repeat("é", 30), want: []string{strings.Repeat("é", 20), "  " + strings.Repeat("é", 10)},
		},
		"truncates to the terminal height": {page: strings.Repeat("line\n", 50), want: []string{"line", "line", "line", "... 47 more lines"}},
		"strips escape codes":              {page: "a\x1b[2Jb\r", want: []string{"ab"}},
	} {
		t.Run(name, func(t *testing.T) {
			got := strings.Split(fitToTerminal(tc.page, 21, 5), clearLine+"\r\n")
			if diff := cmp.Diff(append(tc.want, ""), got); diff != "" {
				t.Errorf("unexpected lines (-want +got):\n%s", diff)
			}
		})
	}
}

func TestProgressBar(t *testing.T) {
	text := formatProgress(&trainer.TrainerStatus{ProgressPercentage: ptr.To[int32](45), EstimatedRemainingSeconds: ptr.To[int32](7200),
		Metrics: []trainer.Metric{{Name: "loss", Value: "0.3"}}})
	if want := "[#########...........] 45%, 120m remaining, loss 0.3"; text != want {
		t.Errorf("formatProgress() = %q, want %q", text, want)
	}
}
