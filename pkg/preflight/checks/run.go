package checks

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/trainjob/controller/pkg/preflight/report"
)

// maxNodeFaultReschedules is the reschedule limit for node faults. The limit for other findings is 1. Reschedules are
// counted per TrainJob, so the higher limit prevents a few unrelated node faults from failing the TrainJob.
const maxNodeFaultReschedules = 3

// check defines a preflight check and its retry policy, as specified in KEP-3416.
type check struct {
	name string
	// run runs the check once. It must enforce its own timeout, which excludes the time spent waiting for other pods.
	run func(*checker, context.Context) report.Finding
	// retries is the maximum number of retries after a Retryable finding. Retries also stop when the total backoff reaches Timeout.
	retries int
	// exhausted is the outcome that is reported when all retries are exhausted.
	exhausted report.Outcome
	// needsPeers is true if the check waits for other pods. Such checks are skipped after a failure, in order to fail fast.
	needsPeers bool
}

var allChecks = []check{
	{name: "gpu", run: (*checker).gpu, retries: 1, exhausted: report.Reschedule},
	{name: "cuda", run: (*checker).cuda},
	{name: "storage", run: (*checker).storage},
	{name: "api", run: (*checker).api, retries: 7, exhausted: report.Fatal},
	{name: "dns", run: (*checker).dns, needsPeers: true},
	{name: "nccl", run: (*checker).nccl, retries: 1, exhausted: report.Reschedule, needsPeers: true},
	{name: "torchrun", run: (*checker).torchrun, exhausted: report.Reschedule, needsPeers: true},
}

// Names returns the names of the checks in the order in which they run.
func Names() []string {
	var names []string
	for _, check := range allChecks {
		names = append(names, check.name)
	}
	return names
}

// checker holds the state that is shared between checks during a run.
type checker struct {
	Config
	job   topology
	paths []storagePath
	// peerDeadline is the deadline for waiting for other pods.
	peerDeadline time.Time
	// mig is true if the gpu check found MIG devices.
	mig bool
	// torch caches the result of findTorch.
	torch *torchInstallation
	// group is nil until the pod has joined the peer group.
	group *group
}

func newChecker(config Config) (*checker, error) {
	err := config.validate()
	if err != nil {
		return nil, err
	}
	c := &checker{Config: config, peerDeadline: time.Now().Add(config.PeerTimeout)}
	if c.paths, err = parseStoragePaths(slices.Concat(config.Mounts, config.StoragePaths)); err != nil {
		return nil, err
	}
	c.job, err = config.topology()
	return c, err
}

// Run runs the checks in order and returns a report with the result of each check. If ctx is canceled, the unfinished checks
// are skipped and the exit code is report.ExitSignal. Run returns an error only if the configuration is invalid.
func Run(ctx context.Context, config Config) (report.Report, error) {
	c, err := newChecker(config)
	if err != nil {
		return report.Report{}, err
	}
	defer c.leaveGroup()
	var results []report.Check
	for len(results) < len(allChecks) {
		result := c.runCheck(ctx, allChecks[len(results)], report.New(results).Outcome.Worse(report.Warning))
		if result.Reason == reasonPeerLost {
			// The replacement pod reruns all checks, so every pod must repeat the distributed checks.
			c.Logf("%s: lost connection to a peer pod, waiting for it to reconnect", result.Name)
			c.leaveGroup()
			results = results[:slices.Index(Names(), "nccl")]
			continue
		}
		results = append(results, result)
	}
	r := report.New(results)
	if ctx.Err() != nil {
		r.ExitCode, r.Outcome, r.Scope, r.Hint = report.ExitSignal, report.Skipped, "", ""
		r.Reason, r.Message = report.ReasonTerminated, "preflight was terminated by a signal"
	}
	r.Rank, r.NumNodes = &c.job.rank, c.job.maxPods
	return r, nil
}

// runCheck runs a check with retries, and adjusts the outcome based on options such as --require and --warn-only.
func (c *checker) runCheck(ctx context.Context, check check, earlierFailure bool) report.Check {
	listed := func(names []string) bool { return slices.Contains(names, check.name) || slices.Contains(names, "all") }
	result := report.Check{Name: check.name}
	if listed(c.Skip) {
		result.Finding = skip(report.ReasonDisabled, "disabled by --skip")
		return result
	}
	if earlierFailure && check.needsPeers {
		result.Finding = skip(report.ReasonPreviousCheckFailed, "an earlier check failed")
		return result
	}

	start := time.Now()
	var f, previous report.Finding
	var waited time.Duration
	for delay := c.RetryDelay; ctx.Err() == nil; delay *= 2 {
		result.Attempts++
		previous, f = f, check.run(c, ctx)
		if f.Outcome != report.Retryable || result.Attempts > check.retries || waited >= c.Timeout || earlierFailure || ctx.Err() != nil {
			break
		}
		c.Logf("%s: warning: attempt %d failed, retrying in %s: %s", check.name, result.Attempts, delay, f.Message)
		sleep(ctx, delay)
		waited += delay
	}
	result.DurationMS = time.Since(start).Milliseconds()

	notVerified := f.Status == report.StatusError || f.Status == report.StatusSkipped && f.Reason != reasonNoPeers
	switch {
	case ctx.Err() != nil:
		f = skip(report.ReasonTerminated, "the check did not finish")
	case f.Status == report.StatusPass && result.Attempts > 1:
		f = warn(report.ScopeUnknown, "PassedAfterRetry",
			fmt.Sprintf("passed on attempt %d; previous error: %s", result.Attempts, previous.Message), previous.Hint)
	case notVerified && listed(c.Require):
		f.Status, f.Outcome, f.Scope = report.StatusError, report.Fatal, report.ScopeJob
		f.Message = "required check did not run (--require): " + f.Message
	case f.Outcome == report.Retryable && earlierFailure:
		f.Outcome = report.Warning // The check was not retried, so the earlier failure determines the exit code.
	case f.Outcome == report.Retryable:
		f.Outcome = check.exhausted
		if result.Attempts > 1 {
			f.Message += fmt.Sprintf(" (failed %d times)", result.Attempts)
		}
	}
	limit := 1
	if f.Scope == report.ScopeNode {
		limit = maxNodeFaultReschedules
	}
	if f.Outcome == report.Reschedule && c.Reschedules >= limit {
		f.Outcome = report.Fatal
		f.Message += " (reschedule limit reached)"
	}
	if f.Outcome.Worse(report.Warning) && listed(c.WarnOnly) {
		f.Outcome = report.Warning
	}
	result.Finding = f
	return result
}

// sleep blocks until the duration elapses or ctx is done.
func sleep(ctx context.Context, duration time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(duration):
	}
}

// countFiles returns the number of files under Root that match a glob pattern.
func (c *checker) countFiles(pattern string) int {
	found, _ := filepath.Glob(filepath.Join(c.Root, pattern)) // The only possible error is an invalid pattern.
	return len(found)
}

func pass(message string) report.Finding {
	return report.Finding{Status: report.StatusPass, Outcome: report.Pass, Reason: report.ReasonPassed, Message: message}
}

func skip(reason, message string) report.Finding {
	return report.Finding{Status: report.StatusSkipped, Outcome: report.Skipped, Reason: reason, Message: message}
}

func warn(scope report.Scope, reason, message, hint string) report.Finding {
	return report.Finding{Status: report.StatusWarn, Outcome: report.Warning, Scope: scope, Reason: reason, Message: message, Hint: hint}
}

func fail(outcome report.Outcome, scope report.Scope, reason, message, hint string) report.Finding {
	return report.Finding{Status: report.StatusFail, Outcome: outcome, Scope: scope, Reason: reason, Message: message, Hint: hint}
}

// notRun returns the finding for a check that applies to the pod but could not run.
func notRun(reason, message, hint string) report.Finding {
	f := warn(report.ScopeJob, reason, message, hint)
	f.Status = report.StatusError
	return f
}
