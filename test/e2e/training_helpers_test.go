package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

const (
	// minAccuracy is the minimum accuracy required on the test split of the digits dataset. Random guessing achieves 0.1.
	minAccuracy = 0.9
	// trainingTimeout is long enough to pull the PyTorch image, or for many Python processes to start on a heavily loaded machine.
	trainingTimeout = 15 * time.Minute
)

// training is a scenario that runs an example TrainJob. Tests may modify the trainer field before they call submit.
type training struct {
	*scenario
	trainer *trainer.Trainer
	logs    *testbed.Logs
}

func newTraining(t *testing.T, example string, changes ...func(*corev1.PodSpec)) *training {
	t.Helper()
	job, spec := testbed.Example(example)
	for _, change := range changes {
		change(&spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec)
	}
	return newTrainingWithSpec(t, "the example TrainJob in "+example+".yaml", job.Spec.Trainer, spec)
}

// newTrainingWithSpec is like newTraining, but accepts the TrainJob's spec.trainer and the runtime spec.
func newTrainingWithSpec(t *testing.T, description string, settings *trainer.Trainer, spec trainer.TrainingRuntimeSpec) *training {
	t.Helper()
	return followTraining(newScenario(t, description, spec), settings)
}

// followTraining starts to collect the logs of a scenario's pods.
func followTraining(s *scenario, settings *trainer.Trainer) *training {
	t := s.t
	tr := &training{scenario: s, trainer: settings, logs: testbed.FollowLogs(t.Context(), env.Core.CoreV1().Pods(s.namespace))}
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		var out strings.Builder
		lines := tr.logs.Lines()
		for _, line := range lines[max(0, len(lines)-400):] {
			fmt.Fprintln(&out, line.Time.Format(time.TimeOnly), line.Pod, line.Text)
		}
		t.Logf("--- logs of all pods, including deleted pods\n%s", &out)
	})
	return tr
}

func (tr *training) submit() *training {
	tr.t.Helper()
	env.NewTrainJob(tr.t, tr.namespace, tr.job, builders.Trainer(*tr.trainer))
	return tr
}

func (tr *training) setEpochs(epochs int) {
	i := slices.IndexFunc(tr.trainer.Env, func(env corev1.EnvVar) bool { return env.Name == "EPOCHS" })
	tr.trainer.Env[i].Value = strconv.Itoa(epochs)
}

// runScript replaces the example's script with a script from testdata, and runs one process per training pod.
func (tr *training) runScript(name string, nodes int32) {
	tr.t.Helper()
	script, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		tr.t.Fatal(err)
	}
	tr.trainer.Command = []string{"torchrun", "--no-python", "python", "-u", "-c", string(script)}
	tr.trainer.NumNodes, tr.trainer.NumProcPerNode = &nodes, new(int32(1))
}

// run describes one execution of the training script, as logged by rank 0.
type run struct {
	framework             string
	processes, firstEpoch int
	start                 time.Time
	epochs                []epoch
}

type epoch struct {
	number   int
	accuracy float64
	end      time.Time
}

// runs parses the pod logs and returns the training runs that have finished at least one epoch.
func (tr *training) runs() []run {
	lines := slices.SortedStableFunc(slices.Values(tr.logs.Lines()), func(a, b testbed.LogLine) int { return a.Time.Compare(b.Time) })
	var runs []run
	for _, line := range lines {
		framework, rest, _ := strings.Cut(line.Text, ": ")
		r, e := run{framework: framework, start: line.Time}, epoch{end: line.Time}
		if _, err := fmt.Sscanf(rest, "%d processes start at epoch %d", &r.processes, &r.firstEpoch); err == nil {
			runs = append(runs, r)
		}
		_, err := fmt.Sscanf(line.Text, "epoch %d/%d loss %f accuracy %f", &e.number, new(int), new(float64), &e.accuracy)
		if err == nil && len(runs) > 0 {
			last := &runs[len(runs)-1]
			last.epochs = append(last.epochs, e)
		}
	}
	return slices.DeleteFunc(runs, func(r run) bool { return len(r.epochs) == 0 })
}

// waitForRun waits until a training run with the given number of processes starts after since and finishes three epochs.
func (tr *training) waitForRun(processes int, since time.Time) {
	tr.t.Helper()
	tr.waitFor(fmt.Sprintf("a run with %d processes", processes), func() bool {
		return slices.ContainsFunc(tr.runs(), func(r run) bool { return r.processes == processes && r.start.After(since) && len(r.epochs) >= 3 })
	})
}

func (tr *training) waitForLine(text string) {
	tr.t.Helper()
	tr.waitFor(fmt.Sprintf("the log line %q", text), func() bool {
		return slices.ContainsFunc(tr.logs.Lines(), func(line testbed.LogLine) bool { return line.Text == text })
	})
}

// waitFor waits for a condition, and fails the test immediately if the TrainJob fails. After the TrainJob completes, it
// waits only for the logs, which may lag behind the status.
func (tr *training) waitFor(what string, done func() bool) {
	tr.t.Helper()
	for deadline := time.Now().Add(trainingTimeout); !done(); time.Sleep(500 * time.Millisecond) {
		status := tr.getJob().Status
		if soon := time.Now().Add(time.Minute); status.State == trainer.TrainJobComplete && soon.Before(deadline) {
			deadline = soon
		}
		if status.State == trainer.TrainJobFailed || time.Now().After(deadline) {
			tr.t.Fatalf("failed waiting for %s: TrainJob state is %s: %s", what, status.State, status.Message)
		}
	}
}

// waitForProgressComplete waits until the TrainJob's status reports 100% progress and the given metric.
func (tr *training) waitForProgressComplete(metric string) {
	tr.t.Helper()
	harness.Eventually(tr.t, defaultTimeout, func() string {
		status := tr.getJob().Status.TrainerStatus
		if status == nil || ptr.Deref(status.ProgressPercentage, 0) != 100 ||
			!slices.ContainsFunc(status.Metrics, func(m trainer.Metric) bool { return m.Name == metric }) {
			return fmt.Sprintf("status.trainerStatus is %+v, want 100%% and the metric %s", status, metric)
		}
		return ""
	})
}

// expectComplete waits for the TrainJob to complete and checks its result.
func (tr *training) expectComplete(processes int) {
	tr.t.Helper()
	tr.waitFor("the TrainJob to complete", func() bool { return getState(tr.getJob()) == trainer.TrainJobComplete })
	tr.checkResult(processes)
}

// checkResult checks the process count and accuracy of the last run.
func (tr *training) checkResult(processes int) {
	tr.t.Helper()
	var result string
	harness.Eventually(tr.t, time.Minute, func() string { // The logs may lag behind the status.
		runs := tr.runs()
		if len(runs) == 0 {
			return "expected at least one finished epoch in the logs"
		}
		last := runs[len(runs)-1]
		e := last.epochs[len(last.epochs)-1]
		result = fmt.Sprintf("%s, %d processes: accuracy %.3f after epoch %d", last.framework, last.processes, e.accuracy, e.number)
		if last.processes != processes || e.accuracy < minAccuracy {
			return fmt.Sprintf("got %s, want %d processes and an accuracy of at least %.2f", result, processes, minAccuracy)
		}
		return ""
	})
	tr.t.Log(result)
}

// checkResumed checks that training was interrupted, and that each run continued from the checkpoint. The pods
// in an existing cluster have no volume for checkpoints.
func (tr *training) checkResumed() {
	tr.t.Helper()
	runs := tr.runs()
	if len(runs) < 2 {
		tr.t.Errorf("got %d training runs, want at least 2", len(runs))
	}
	if existing != nil {
		return
	}
	for i := 1; i < len(runs); i++ {
		// The script saves a checkpoint before it logs the epoch.
		if logged := runs[i-1].epochs[len(runs[i-1].epochs)-1].number; runs[i].firstEpoch <= logged {
			tr.t.Errorf("run %d started at epoch %d, want it to resume after epoch %d", i+1, runs[i].firstEpoch, logged)
		}
	}
}

// longestPause returns the longest gap between consecutive epochs. It ignores gaps that ended before since.
func (tr *training) longestPause(since time.Time) time.Duration {
	var longest time.Duration
	var previous time.Time
	for _, r := range tr.runs() {
		for _, e := range r.epochs {
			if e.end.After(since) {
				longest = max(longest, e.end.Sub(previous))
			}
			previous = e.end
		}
	}
	return longest
}

// runningContainers returns the IDs of the running trainer containers by completion index.
func (tr *training) runningContainers() map[int]string {
	ids := map[int]string{}
	for _, pod := range tr.pods() {
		index, err := strconv.Atoi(pod.Annotations[batchv1.JobCompletionIndexAnnotation])
		if err == nil && pod.DeletionTimestamp == nil && pod.Status.Phase == corev1.PodRunning {
			ids[index] = pod.Status.ContainerStatuses[0].ContainerID
		}
	}
	return ids
}
