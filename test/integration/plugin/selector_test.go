package plugin

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/harness"
)

const namePrefix = "trainjob.trainer.kubeflow.org/"

func TestStatusTable(t *testing.T) {
	t.Parallel()
	s := newSweep(t, nil, "a", "b", "c", "d")
	s.Start(t, "status", "-l", "sweep=lr").ExpectExit(0, "No TrainJob has reported a metric. To report one")

	s.setState(t, "a", trainer.TrainJobComplete, trainer.Metric{Name: "loss", Value: "nan"}, trainer.Metric{Name: "x\x1b[2J\ny", Value: "\x1b[1m\a\n1"})
	s.setState(t, "c", trainer.TrainJobFailed, trainer.Metric{Name: "loss", Value: "10"})
	s.setState(t, "d", trainer.TrainJobComplete, trainer.Metric{Name: "loss", Value: "9"})

	table := s.Start(t, "status", "-l", "sweep=lr", "--sort-by=loss").ExpectExit(0, "Failed (ReasonFailed)", "80%", "9 (at 80%)", "X Y")
	t.Log("\n" + table.Transcript())
	if out := table.Output(); strings.Count(out, "\n") != 5 || strings.ContainsAny(out, "\x1b\a") {
		t.Errorf("got %q, want five lines without control characters", out)
	}

	s.Start(t, "status", "-l", "sweep=lr", "--sort-by=loss", "-o", "jsonpath={.items[*].name}").ExpectExit(0, "d a c b")
	highest := s.Start(t, "status", "-l", "sweep=lr", "--sort-by=loss", "--descending", "-o", "name").ExpectExit(0, "by d at 80%, a at 80%")
	expectStdout(t, highest, namePrefix+"d\n"+namePrefix+"a\n"+namePrefix+"c\n"+namePrefix+"b\n")
	expectStdout(t, s.Start(t, "status", "-l", "sweep=lr", "--sort-by=los", "-o", "name").ExpectExit(1, `"loss"`), "")
}

func TestStatusRankingLacksRun(t *testing.T) {
	t.Parallel()
	s := newSweep(t, nil, "a", "b", "c")
	s.setState(t, "a", trainer.TrainJobComplete)
	s.setState(t, "b", trainer.TrainJobComplete)
	s.setState(t, "c", trainer.TrainJobComplete, trainer.Metric{Name: "loss", Value: "9"})

	_, err := env.Core.CoreV1().Events(s.Namespace).Create(t.Context(), &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Name: "a"},
		InvolvedObject: corev1.ObjectReference{Namespace: s.Namespace, Name: "a", UID: env.TrainJob(t, s.Namespace, "a").UID},
		Reason:         trainjob.EventMetricsOmitted,
		Message:        "metrics.json is ignored",
	}, metav1.CreateOptions{})
	harness.Must(t, err)

	args := []string{"status", "-l", "sweep=lr", "--sort-by=loss", "-o", "name"}
	failed := s.Start(t, args...).ExpectExit(1, `a: no value for "loss": metrics.json is ignored`, `b: no value for "loss"`, "--allow-missing")
	expectStdout(t, failed, "")
	expectStdout(t, s.Start(t, append(args, "--allow-missing")...).ExpectExit(0), namePrefix+"c\n"+namePrefix+"a\n"+namePrefix+"b\n")
}

func TestSelectorInvalidInput(t *testing.T) {
	t.Parallel()
	s := newSweep(t, nil, "a")

	for _, command := range [][]string{{"status"}, {"logs"}, {"suspend"}, {"resume"}, {"wait"}, {"cp", "out", t.TempDir()}} {
		s.Start(t, append(command, "--selector=sweep=other")...).ExpectExit(1, `no TrainJobs match "sweep=other"`)
		s.Start(t, append(command, "--selector= ")...).ExpectExit(1, "must be a label query")
	}

	for args, want := range map[string]string{
		"status a -l sweep":                     `cannot use --selector with the name "a"`,
		"wait a -l sweep":                       `cannot use --selector with the name "a"`,
		"status a --sort-by=loss":               "select the TrainJobs with --selector",
		"status -l sweep --sort-by=eval_f1":     "add --descending, or --descending=false",
		"status -l sweep --descending":          "requires a metric",
		"suspend -l sweep --dry-run=maybe":      "invalid --dry-run value",
		"cp -l sweep a:out .":                   "omit the name",
		"cp -l sweep --workdir=claim:dir out .": "pass only the claim",
		"cp -l sweep out main_test.go":          "must be a directory",
		"results a":                             "select directories with",
		"results --workdir=None":                "a claim is required",
		"results --workdir=claim:../a":          "invalid --workdir value",
		"results --workdir=claim --descending":  "requires a metric",
		"logs -l sweep --workdir=claim:dir":     "each TrainJob has its own directory",
		"logs --workdir=claim":                  "a TrainJob name is required",
		"logs gone --workdir=claim -f":          "--follow requires a TrainJob",
		"wait":                                  "a TrainJob name is required",
		"wait a --timeout=-1s":                  "must not be negative",
	} {
		s.Start(t, strings.Fields(args)...).ExpectExit(1, want)
	}
}

func TestManyTrainJobs(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	names := numberedNames(600)
	s := newSweep(t, func(next http.RoundTripper) http.RoundTripper {
		return harness.RoundTripperFunc(func(r *http.Request) (*http.Response, error) {
			requests.Add(1)
			return next.RoundTrip(r)
		})
	}, names...)

	table := s.Start(t, "status", "-l", "sweep=lr").ExpectExit(0).Stdout()
	if rows := strings.Count(table, "run-"); rows != len(names) || requests.Load() > 10 {
		t.Errorf("got %d rows after %d requests, want %d after at most 10", rows, requests.Load(), len(names))
	}

	harness.Eventually(t, harness.Timeout, func() string { // Completion gives up on a busy machine.
		completion := s.Start(t, "__complete", "status", "")
		if out := completion.ExpectExit(0).Output(); strings.Count(out, "run-") != len(names) {
			return "expected all names, got " + out
		}
		return ""
	})

	s.Start(t, "logs", "-l", "sweep=lr", "-f").ExpectExit(1, "select fewer, or omit --follow")

	s.setState(t, names[0], trainer.TrainJobComplete)
	var want strings.Builder
	for _, name := range names[1:] {
		want.WriteString(namePrefix + name + " suspended\n")
	}
	expectStdout(t, s.Start(t, "suspend", "-l", "sweep=lr").ExpectExit(0, "Skipped TrainJob run-000, which is Complete"), want.String())
	s.Start(t, "suspend", names[0]).ExpectExit(1, "is Complete and cannot be suspended")
	if job := env.TrainJob(t, s.Namespace, names[599]); !*job.Spec.Suspend {
		t.Errorf("TrainJob %s is not suspended", job.Name)
	}
}
