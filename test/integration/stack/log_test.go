package stack

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// logLines returns the lines of the controller's log about the TrainJobs whose key starts with prefix.
func logLines(t *testing.T, prefix string) []string {
	t.Helper()
	log, err := os.ReadFile(env.LogFile())
	harness.Must(t, err)
	return slices.DeleteFunc(strings.Split(string(log), "\n"), func(line string) bool { return !strings.Contains(line, `trainJob="`+prefix) })
}

// expectLog waits until the log of a TrainJob has a line that matches each of the patterns.
func expectLog(t *testing.T, namespace, name string, patterns ...string) {
	t.Helper()
	var log string
	harness.Eventually(t, harness.Timeout, func() string {
		log = strings.Join(logLines(t, namespace+"/"+name+`"`), "\n")
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(log) {
				return fmt.Sprintf("no line matches %s:\n%s", pattern, log)
			}
		}
		return ""
	})
	t.Log("\n" + log)
}

func TestLog(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	start := env.AuditPosition(t)
	env.NewRuntime(t, namespace, harness.WithBackoffLimit(harness.WithHeldPods(builders.TorchSpec()), 1))
	env.NewTrainJob(t, namespace, "restarts")
	env.NewTrainJob(t, namespace, "expires", builders.Deadline(harness.OneDay), builders.TTL(harness.OneDay))
	env.NewTrainJob(t, namespace, "waits", builders.Runtime(trainer.TrainingRuntimeKind, "missing"))
	env.WaitForAttempt(t, namespace, "restarts", 1)
	env.WaitForAttempt(t, namespace, "expires", 1)
	env.WaitForState(t, namespace, "waits", trainer.TrainJobPending, trainer.ReasonWaitingForRuntime, harness.Timeout)

	// An annotation causes a sync in every work queue.
	harness.Eventually(t, harness.Timeout, func() string {
		before := len(logLines(t, namespace+"/"))
		env.Kubectl(t, "annotate", "trainjobs", "--all", "-n", namespace, "--overwrite", fmt.Sprint("lines=", before))
		time.Sleep(2 * time.Second)
		if added := logLines(t, namespace+"/")[before:]; len(added) > 0 {
			return "running or waiting TrainJobs logged:\n" + strings.Join(added, "\n")
		}
		return ""
	})

	env.ExitPod(t, env.WaitForPods(t, namespace, "restarts", 2)[0], 7)
	env.WaitForAttempt(t, namespace, "restarts", 2)
	releasePods(t, namespace, "restarts")
	expectLog(t, namespace, "restarts",
		`"Created runtime snapshot" .* reason="SnapshotMissing"`,
		`"Created JobSet" .* reason="Starting" attempt=1`,
		`"TrainJob changed state" .* reason="PodsReady" oldState="Pending" state="Running"`,
		`"Restarting TrainJob" .* rule="Failed" counted=true reason="Error" .* restarts=1 message=".*code 7`,
		`"Deleted JobSet" .* reason="Restarting"`,
		`"Created JobSet" .* reason="Restarting" attempt=2`,
		`"TrainJob changed state" .* state="Complete"`,
		`"Recorded event" .* reason="Restarted"`)

	env.ExceedDeadline(t, namespace, "expires")
	expectLog(t, namespace, "expires",
		`"TrainJob changed state" .* reason="DeadlineExceeded" oldState="Running" state="Failed"`,
		`"Deleted JobSet" .* reason="DeadlineExceeded"`)
	env.ExpireTTL(t, namespace, "expires")
	expectLog(t, namespace, "expires", `"Deleted TrainJob" .* reason="TTLExpired"`)

	// Each write that the API server has accepted has exactly one line.
	notWrite := regexp.MustCompile(`^E|"(Recorded event|Cache is stale|Cannot save the log|TrainJob cannot proceed)`)
	harness.Eventually(t, harness.Timeout, func() string {
		writes := slices.DeleteFunc(env.Writes(t, start, namespace), func(e cluster.AuditEvent) bool { return e.Code >= 400 })
		lines := slices.DeleteFunc(logLines(t, namespace+"/"), notWrite.MatchString)
		if len(lines) != len(writes) {
			return fmt.Sprintf("got %d lines for the writes %v:\n%s", len(lines), harness.CountRequests(writes), strings.Join(lines, "\n"))
		}
		return ""
	})
}
