package clients

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	plugin "github.com/trainjob/controller/pkg/cli"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// pluginProcess is a running kubectl plugin command. It collects both output streams.
type pluginProcess struct {
	args     []string
	exitCode chan int

	mu  sync.Mutex
	out strings.Builder
}

func startPlugin(namespace string, args ...string) *pluginProcess {
	p := &pluginProcess{args: args, exitCode: make(chan int, 1)}
	args = slices.Concat(args, []string{"--kubeconfig", env.Cluster.Kubeconfig(), "-n", namespace})
	go func() { p.exitCode <- plugin.Run(args, genericiooptions.IOStreams{Out: p, ErrOut: p}) }()
	return p
}

func (p *pluginProcess) Write(data []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.Write(data)
}

func (p *pluginProcess) output() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.String()
}

// wait waits until the command exits, checks that it succeeded, and returns its output.
func (p *pluginProcess) wait(t *testing.T) string {
	t.Helper()
	harness.Eventually(t, harness.Timeout, func() string {
		if len(p.exitCode) == 0 {
			return fmt.Sprintf("kubectl trainjob %v has not exited:\n%s", p.args, p.output())
		}
		return ""
	})
	if code := <-p.exitCode; code != 0 {
		t.Fatalf("kubectl trainjob %v failed with exit code %d:\n%s", p.args, code, p.output())
	}
	return p.output()
}

// findMissing describes the first string that text does not contain. It returns "" if there is none.
func findMissing(text string, wants ...string) string {
	for _, want := range wants {
		if !strings.Contains(text, want) {
			return fmt.Sprintf("the output does not contain %q:\n%s", want, text)
		}
	}
	return ""
}

func expectContains(t *testing.T, text string, wants ...string) {
	t.Helper()
	if missing := findMissing(text, wants...); missing != "" {
		t.Error(missing)
	}
}

// The first attempt fails and is restarted at once, the second fails and is followed by a backoff, and the third succeeds.
func TestPluginAndHistoryShowAllAttempts(t *testing.T) {
	t.Parallel()
	server := startHistoryServer(t, t.TempDir())
	namespace := env.Namespace(t)
	user := viewerToken(t, namespace)
	spec := harness.WithPodAnnotation(failingRuntimeSpec(), "node", cluster.FailingAttemptsAnnotation, "2")
	env.NewRuntime(t, namespace, harness.WithHeldPods(spec))
	job := env.NewTrainJob(t, namespace, "a", func(job *trainer.TrainJob) { job.Spec.BackoffLimit = new(int32(2)) })
	logs := startPlugin(namespace, "logs", "a", "-f")

	var allPods []string
	waitForAttempt := func(attempt int32) {
		t.Helper()
		harness.Eventually(t, 2*harness.Timeout, func() string {
			if s := env.TrainJob(t, namespace, "a").Status; s.State != trainer.TrainJobRunning || s.Restarts != attempt-1 {
				return fmt.Sprintf("the TrainJob is %s after %d restarts, want Running in attempt %d: %s", s.State, s.Restarts, attempt, s.Message)
			}
			return ""
		})
		for _, pod := range env.WaitForPods(t, namespace, "a", 2) {
			allPods = append(allPods, pod.Name)
			harness.Eventually(t, harness.Timeout, func() string { return findMissing(logs.output(), fakeLog(pod.Name, "")) })
		}
	}
	waitForAttempt(1)
	env.ReleasePods(t, namespace, "a", "node")
	waitForAttempt(2)
	env.ReleasePods(t, namespace, "a", "node")

	harness.Eventually(t, harness.Timeout, func() string {
		return findMissing(startPlugin(namespace, "status", "a").wait(t),
			"Pending (Restarting)", "Restarts:  2 (2 counted failures, backoff limit 2), attempt 3 starts in")
	})
	waitForAttempt(3)
	status := startPlugin(namespace, "status", "a").wait(t)
	expectContains(t, status, "Running (PodsReady)", "Restarts:  2 (2 counted failures, backoff limit 2)\n", "Failure:   in attempt 2, ")
	// Anything that the TrainJob still waits for would follow on the same line.
	expectContains(t, status, "All training pods are ready\n")
	expectContains(t, startPlugin(namespace, "status", "a", "-o", "jsonpath=[{.pods[*].attempt}]").wait(t), "[3 3]")
	expectContains(t, startPlugin(namespace, "render", "a").wait(t), trainer.LabelAttempt+`: "3"`)
	expectContains(t, startPlugin(namespace, "rerun", "a", "--dry-run", "-o", "yaml").wait(t), "backoffLimit: 2")

	env.ReleasePods(t, namespace, "a", "node")
	expectContains(t, logs.wait(t), "Restarting", "Running (attempt 2)\n", "Running (attempt 3)\n", "Complete\n")

	record := server.waitForRecord(t, user, namespace, "a", func(r *history.Record) string {
		hasLog := slices.ContainsFunc(r.Logs, func(log history.Log) bool { return log.Attempt == 2 })
		if r.State != trainer.TrainJobComplete || len(r.Pods) != len(allPods) || !hasLog {
			return fmt.Sprintf("got state %s, %d pods and logs %+v, want Complete, %d pods and a log of attempt 2",
				r.State, len(r.Pods), r.Logs, len(allPods))
		}
		return ""
	})
	if record.Restarts != 2 || len(record.Jobs) != 3 || record.DeletionReason != history.DeletionReasonNone {
		t.Errorf("got summary %+v and %d Jobs, want an existing TrainJob with 2 restarts and 3 Jobs", record.Summary, len(record.Jobs))
	}
	if slices.ContainsFunc(record.Transitions, func(tr history.Transition) bool { return tr.State == trainer.TrainJobFailed }) {
		t.Errorf("got transitions %+v, want none to Failed", record.Transitions)
	}
	if !slices.ContainsFunc(record.Events, func(e corev1.Event) bool { return e.Reason == "Restarted" }) {
		t.Errorf("got events %+v, want one with reason Restarted", record.Events)
	}

	code, page, err := server.get(t.Context(), user, "/jobs/"+string(job.UID))
	if err != nil || code != http.StatusOK {
		t.Fatalf("got status %d and error %v for the TrainJob page, want 200", code, err)
	}
	expectContains(t, string(page), allPods...)
	expectContains(t, string(page), "Complete after running", `id="failure-1"`, `id="failure-2"`, "<h3>Attempt 3</h3>", "Restarting for", "2 (limit 2)")

	printed := startPlugin(namespace, "history", "a", "--token", user,
		"--history-url", "https://"+server.address, "--history-ca-file", filepath.Join(server.dir, "tls.crt")).wait(t)
	expectContains(t, printed, allPods...)
	expectContains(t, printed, "attempt 1: Exit code ", "attempt 2: Exit code ", "created for attempt 3", "in attempt 2:\noutput of a-node-0-")
}
