package model

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/trainjob/controller/test/util/harness"
)

// envMutant is how TestMutantDetection tells its child process which mutant is active.
const envMutant = "TRAINJOB_MUTANT"

// mutant is a bug that is injected into the controller for mutation testing. The model must detect it.
type mutant struct {
	name  string
	edits []edit
	// violation is a regular expression for the violation that the model must report.
	violation string
}

// edit is a text replacement in a file under pkg. The old text must occur exactly once. In the new text, the
// placeholder OLD expands to the old text, and MUTANT expands to a condition that is true if the mutant is active.
// This allows all mutants to be compiled into one binary.
type edit struct{ file, old, new string }

const (
	actionsFile   = "controller/jobset/actions.go"
	decideFile    = "controller/jobset/decide.go"
	handlersFile  = "controller/jobset/controller.go"
	syncFile      = "controller/jobset/sync.go"
	statusFile    = "controller/jobset/status.go"
	gangFile      = "controller/gang/gang.go"
	lifecycleFile = "controller/lifecycle/controller.go"
	configFile    = "controller/config.go"
	restartFile   = "controller/jobset/restart.go"
	causeFile     = "trainjob/recovery/cause.go"
	deletionsFile = "trainjob/recovery/deletions.go"
	policyFile    = "trainjob/recovery/policy.go"
	endingFile    = "trainjob/recovery/ending.go"
	recoveryFile  = "trainjob/recovery/decide.go"
	stallFile     = "trainjob/recovery/stall.go"
	trainJobFile  = "trainjob/trainjob.go"
)

var mutants = []mutant{{
	name: "JobSet is built from a previous TrainJob's snapshot",
	edits: []edit{{
		file: "controller/informers/informers.go",
		old:  `trainjob.GetOwnership(job, cm) != trainjob.Owned`,
		new:  `OLD && !(MUTANT && trainjob.GetOwnership(job, cm) == trainjob.OwnedByDeletedTrainJob)`,
	}},
	violation: "not in any snapshot owned by the TrainJob",
}, {
	name:      "dependents of a previous TrainJob with the same name are adopted",
	edits:     []edit{{file: trainJobFile, old: `owner.UID == job.UID`, new: `OLD || MUTANT`}},
	violation: "does not own|no owned JobSet",
}, {
	name: "an unrelated ConfigMap is adopted as the snapshot",
	edits: []edit{{
		file: "controller/snapshot/controller.go",
		old:  `err != nil || cm.Labels[trainer.LabelTrainJobName] == job.Name`,
		new:  `!MUTANT && OLD`,
	}},
	violation: "not owned by any TrainJob",
}, {
	name: "the status is written without preconditions",
	edits: []edit{{
		file: "trainjob/patch.go",
		old:  `return json.Marshal(map[string]any{`,
		new:  `if MUTANT { return json.Marshal(map[string]any{"status": mergePatch(before, after)}) }; OLD`,
	}},
	violation: "inconsistent status|terminal condition|managed by another controller|does not own|status.lifecycle",
}, {
	name: "Suspended condition is not removed on resume",
	edits: []edit{{
		file: "trainjob/status.go",
		old:  `meta.RemoveStatusCondition(&status.Conditions, string(state))`,
		new:  `if !MUTANT { OLD }`,
	}},
	violation: "inconsistent status",
}, {
	name:      "spec.managedBy is ignored",
	edits:     []edit{{file: trainJobFile, old: `by == trainer.ManagedByTrainJobController`, new: `OLD || MUTANT`}},
	violation: "managed by another controller",
}, {
	name: "TTL is measured from the creation timestamp",
	edits: []edit{{
		file: trainJobFile,
		old:  `return c.LastTransitionTime.Time, true`,
		new:  `if MUTANT { return job.CreationTimestamp.Time, true }; OLD`,
	}},
	violation: "deleted before its TTL",
}, {
	name:      "the lifecycle controller deletes without preconditions",
	edits:     []edit{{file: lifecycleFile, old: `return metav1.DeleteOptions{`, new: `if MUTANT { return metav1.DeleteOptions{} }; OLD`}},
	violation: "deleted before its TTL|unexpected deletion",
}, {
	name:      "no requeue at the active deadline",
	edits:     []edit{{file: lifecycleFile, old: `return deadline.Sub(now), nil`, new: `if MUTANT { return 0, nil }; OLD`}},
	violation: "past its deadline",
}, {
	name:      "no requeue after a pod's grace period",
	edits:     []edit{{file: syncFile, old: `action, actionDelay := decide(o)`, new: `OLD; if MUTANT { actionDelay = 0 }`}},
	violation: "has no running JobSet",
}, {
	name: "no requeue for a deferred status update",
	edits: []edit{{
		file: syncFile,
		old:  `statusDelay, statusErr := c.updateStatus(ctx, o, reasonErr)`,
		new:  `OLD; if MUTANT { statusDelay = 0 }`,
	}},
	violation: "with blocker|has jobsStatus",
}, {
	name:      "snapshot controller errors do not enqueue the TrainJob",
	edits:     []edit{{file: "controller/store.go", old: `s.OnChange(key)`, new: `if !MUTANT { OLD }`}},
	violation: "has no running JobSet|suspended TrainJob",
}, {
	name: "the status is not updated after both the snapshot and the JobSet are deleted",
	edits: []edit{{
		file: syncFile,
		old:  `o.snapshot == nil && o.snapshotErr == nil`,
		new:  `OLD || MUTANT && o.snapshot == nil && o.job.Status.StartTime != nil`,
	}},
	violation: "is Running/PodsReady, want Pending",
}, {
	name:      "Events do not enqueue the TrainJob",
	edits:     []edit{{file: handlersFile, old: `informers.OnChange(ctx, events, c.handleEvent)`, new: `if !MUTANT { OLD }`}},
	violation: "with blocker",
}, {
	name: "blocked TrainJobs are polled",
	edits: []edit{{
		file: syncFile,
		old:  `c.warnIgnoredChanges(o)`,
		new:  `OLD; if MUTANT && o.job.Status.BlockedBy != nil { _ = c.ConfirmTrainJob(ctx, o.job); actionDelay = 30 * time.Second }`,
	}},
	violation: "request in steady state",
}, {
	name:      "the JobSet is resumed without a live read of the TrainJob",
	edits:     []edit{{file: configFile, old: `live, err := c.TrainerClient`, new: `if MUTANT { return nil }; OLD`}},
	violation: "while its TrainJob is suspended",
}, {
	name:      "the JobSet is resumed while its old pods are terminating",
	edits:     []edit{{file: decideFile, old: `remaining > 0`, new: `OLD && !MUTANT`}},
	violation: "resumed while pod",
}, {
	name: "a JobSet is created for a TrainJob that is being deleted",
	edits: []edit{
		{file: decideFile, old: `o.isBeingDeleted()`, new: `OLD && !MUTANT`},
		{file: configFile, old: `trainjob.IsBeingDeleted(live)`, new: `OLD && !MUTANT`},
	},
	violation: "finished or deleted TrainJob",
}, {
	name: "current node count is read from the status instead of the JobSet",
	edits: []edit{
		{
			file: decideFile,
			old:  `if !trainjob.JobSetSuspended(js) {`,
			new:  `OLD if MUTANT && desired > 0 && job.Status.Resources.NumNodes != nil { current = *job.Status.Resources.NumNodes }`,
		},
		{file: statusFile, old: `return &current, elastic`, new: `if MUTANT && reasonErr == nil { _, current = nodeCounts(o) }; OLD`},
	},
	violation: "nodes, but its JobSet has",
}, {
	name:      "scaling is skipped if status.elastic is not set",
	edits:     []edit{{file: decideFile, old: `!elastic {`, new: `MUTANT && o.job.Status.Elastic == nil || OLD`}},
	violation: "nodes, want at most",
}, {
	name:      "the JobSet is resumed after a denied scale-down",
	edits:     []edit{{file: actionsFile, old: `desired < current`, new: `OLD && !MUTANT`}},
	violation: "nodes, want at most",
}, {
	name: "the PodGroup is not deleted",
	edits: []edit{{
		file: syncFile,
		old:  `gangErr := c.deleteGangResources(ctx, o)`,
		new:  `if MUTANT { return requeueAfter, statusErr }; OLD`,
	}},
	violation: "PodGroup of finished TrainJob",
}, {
	name:      "the PodGroup is not deleted if the snapshot is missing",
	edits:     []edit{{file: gangFile, old: `var objects []*Object`, new: `if MUTANT && len(kinds) == 0 { return nil }; OLD`}},
	violation: "PodGroup of finished TrainJob",
}, {
	name:      "another TrainJob's PodGroup is used",
	edits:     []edit{{file: gangFile, old: `actual, trainer.ReasonJobSetConflict); err != nil {`, new: `OLD if MUTANT { return nil }`}},
	violation: "running without a PodGroup",
}, {
	name:      "the PodGroup is not recreated before resuming",
	edits:     []edit{{file: actionsFile, old: `objects, err := o.render(); err == nil`, new: `OLD && !MUTANT`}},
	violation: "running without a PodGroup",
}, {
	name:      "runPolicy is reapplied from a replaced snapshot",
	edits:     []edit{{file: "trainjob/timers.go", old: `job.Status.RuntimeSnapshot != nil`, new: `OLD && !MUTANT`}},
	violation: "status.lifecycle",
}, {
	name: "progress server downtime counts toward the progress deadline",
	edits: []edit{{
		file: stallFile,
		old:  `since := trainjob.LatestTime(lastActivity, a.ProgressServer.AvailableSince)`,
		new:  `if MUTANT { a.ProgressServer.AvailableSince, a.ProgressServer.Outages = lastActivity, nil }; OLD`,
	}},
	violation: "healthy",
}, {
	name:      "failure to persist a progress report is not treated as an outage",
	edits:     []edit{{file: "progress/writer.go", old: `controller.Classify(err) == controller.Retryable`, new: `OLD && !MUTANT`}},
	violation: "healthy",
}, {
	name:      "the progress deadline is enforced while status updates are rejected",
	edits:     []edit{{file: statusFile, old: `controller.Classify(err) == controller.Permanent`, new: `OLD && !MUTANT`}},
	violation: "healthy",
}, {
	name: "the progress deadline is measured from a previous attempt's report",
	edits: []edit{{
		file: stallFile,
		old:  `since := trainjob.LatestTime(a.status.LastProgressTime.Time, readyTime)`,
		new:  `OLD; if MUTANT { since = a.status.LastProgressTime.Time }`,
	}},
	violation: "healthy",
}, {
	name:      "the attempt is not reset after an unobserved suspension",
	edits:     []edit{{file: "trainjob/podinfo/summary.go", old: `child.StartedAt.After(summary.Start)`, new: `OLD && !MUTANT`}},
	violation: "healthy",
}, {
	name:      "no requeue at the progress deadline",
	edits:     []edit{{file: recoveryFile, old: `decision.RequeueAfter = a.requeueAfter`, new: `if !MUTANT { OLD }`}},
	violation: "was not stopped",
}, {
	name: "the progress monitor does not recover from an outage",
	edits: []edit{{
		file: "progress/monitor.go",
		old:  `m.lastSuccess = now`,
		new:  `if MUTANT && m.failures > 0 { return }; OLD`,
	}},
	violation: "was not stopped",
}, {
	name:      "an attempt is ended without live reads",
	edits:     []edit{{file: statusFile, old: `needsConfirmation(o.job, next, observed)`, new: `OLD && !MUTANT`}},
	violation: "healthy attempt|successful attempt|was counted|not counted|training was interrupted",
}, {
	name: "the JobSet is created from a status that precedes a restart",
	edits: []edit{
		{file: configFile, old: `live.Status.Restarts != cached.Status.Restarts`, new: `OLD && !MUTANT`},
		// Deleting the JobSet right after the status write is safe by itself, and makes the race frequent.
		{
			file: statusFile,
			old:  `case changed:`,
			new:  `OLD if MUTANT && observed.Decision.Action == trainjob.ActionRestart { _ = c.deleteEndedJobSet(ctx, o.jobSet) }`,
		},
	},
	violation: "was created for attempt",
}, {
	name:      "an attempt that has ended is evaluated again",
	edits:     []edit{{file: recoveryFile, old: `trainjob.AttemptEnded(&in.Job.Status, in.JobSet)`, new: `OLD && !MUTANT`}},
	violation: "not counted once",
}, {
	name: "the JobSet is deleted before the restart is recorded",
	edits: []edit{{
		file: statusFile,
		old:  `if err := c.writeStatus(ctx, o, next, observed)`,
		new:  `if MUTANT && observed.Decision.Action == trainjob.ActionRestart { _ = c.deleteEndedJobSet(ctx, o.jobSet) }; OLD`,
	}},
	violation: "unexpected deletion",
}, {
	name: "the next attempt does not wait for the old pods",
	edits: []edit{{
		file: decideFile,
		old:  `next, wait := delayUntilOldPodsExit(o, actionCreate)`,
		new:  `OLD; if MUTANT { next = actionCreate }`,
	}},
	violation: "attempts overlap",
}, {
	name:      "the backoff is skipped",
	edits:     []edit{{file: decideFile, old: `at != nil {`, new: `!MUTANT && OLD`}},
	violation: "before the end of the backoff",
}, {
	name:      "a failing Job waits for a lost pod",
	edits:     []edit{{file: endingFile, old: `if lost == nil {`, new: `if MUTANT { return nil }; OLD`}},
	violation: "was not replaced",
}, {
	name:      "exit code 0 after a disruption is a success",
	edits:     []edit{{file: endingFile, old: `len(interruptions) == 0`, new: `OLD || MUTANT`}},
	violation: "Complete, but its training was interrupted",
}, {
	name:      "removed pods are not considered as the cause",
	edits:     []edit{{file: "controller/jobset/failedpods.go", old: `similar < maxFailedPodsPerKind`, new: `OLD && !MUTANT`}},
	violation: "was counted|training was interrupted",
}, {
	name:      "the deletions of a failing Job are disruptions",
	edits:     []edit{{file: deletionsFile, old: `!isDeletion(f) || f.Attempt != a.number`, new: `MUTANT || OLD`}},
	violation: "was not counted",
}, {
	name:      "the deletions of a suspension are disruptions",
	edits:     []edit{{file: deletionsFile, old: `a.stoppedOnRequest(pod, job)`, new: `OLD && !MUTANT`}},
	violation: "healthy attempt",
}, {
	name: "a TrainJob without a backoffLimit is failed because of a lost pod",
	edits: []edit{{
		file: recoveryFile,
		old:  `if a.stopping() && interrupted == nil {`,
		new:  `if MUTANT && end != nil && end.pod != "" { return fail(decision, trainer.FailureNodeLost, "Stopped") }; OLD`,
	}},
	violation: "no owned JobSet finished",
}, {
	name:      "lost pods stay in the Service",
	edits:     []edit{{file: restartFile, old: `len(o.children.OldPods) == 0`, new: `OLD || MUTANT`}},
	violation: "still selects a lost pod",
}, {
	name:      "a slow pod excuses an exception",
	edits:     []edit{{file: causeFile, old: `!trainjob.IsOwnError(err) && !isNodeFault(err)`, new: `MUTANT || OLD`}},
	violation: "broken program was restarted",
}, {
	name:      "a node that is down does not excuse an exception",
	edits:     []edit{{file: causeFile, old: `return !trainjob.IsOwnError(err) ||`, new: `OLD !MUTANT &&`}},
	violation: "against a correct program",
}, {
	name:      "a node is excluded after one fault",
	edits:     []edit{{file: policyFile, old: `slices.Contains(recovery.FaultyNodes, fault.Node)`, new: `OLD || MUTANT`}},
	violation: "excluded after faults in 1 attempts",
}, {
	name:      "loops of disruptions have no backoff",
	edits:     []edit{{file: policyFile, old: `ran < disruptionLoopThreshold`, new: `OLD && !MUTANT`}},
	violation: "has a backoff of",
}, {
	name:      "the last attempt is not recorded",
	edits:     []edit{{file: "trainjob/record.go", old: `|| cause == nil`, new: `OLD || MUTANT && decision.Action == ActionFail`}},
	violation: "not recorded once",
}, {
	name: "the trimmed attempts of a finished TrainJob are written back",
	edits: []edit{{
		file: "trainjob/patch.go",
		old:  `patch := mergePatch(before, after)`,
		new:  `OLD; if MUTANT { patch.(map[string]any)["attempts"] = next.Attempts }`,
	}},
	violation: "not recorded once",
}}

// injectMutants applies all mutants and returns the contents of the changed and new files, keyed by path.
func injectMutants(t *testing.T) map[string]string {
	t.Helper()
	files := map[string]string{}
	for _, m := range mutants {
		for _, e := range m.edits {
			path := filepath.Join(harness.SourceDir(), "pkg", e.file)
			if _, read := files[path]; !read {
				source, err := os.ReadFile(path)
				if err != nil {
					t.Fatalf("Failed to read the source file for mutant %q: %v", m.name, err)
				}
				files[path] = string(source)
			}
			if n := strings.Count(files[path], e.old); n != 1 {
				t.Errorf("Mutant %q is out of date: pkg/%s has %d occurrences of %q, want 1", m.name, e.file, n, e.old)
			}
			replacement := strings.NewReplacer("OLD", e.old, "MUTANT", fmt.Sprintf("(activeMutant == %q)", m.name)).Replace(e.new)
			files[path] = strings.Replace(files[path], e.old, replacement, 1)

			dir := filepath.Dir(path)
			files[filepath.Join(dir, "active_mutant.go")] = fmt.Sprintf(
				"package %s\nimport \"os\"\nvar activeMutant = os.Getenv(%q)\n", filepath.Base(dir), envMutant)
		}
	}
	return files
}

// buildWithMutants compiles these tests with the mutants injected. It uses an overlay to avoid modifying the source tree.
func buildWithMutants(t *testing.T) (binary string) {
	t.Helper()
	dir, replace := t.TempDir(), map[string]string{}
	for path, content := range injectMutants(t) {
		replace[path] = filepath.Join(dir, fmt.Sprintf("%d.go", len(replace)))
		must(os.WriteFile(replace[path], []byte(content), 0o600))
	}
	overlay, binary := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "model.test")
	must(os.WriteFile(overlay, toJSON(map[string]any{"Replace": replace}), 0o600))
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlay, "-o", binary, ".")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("Failed to build: %v\n%s", err, output)
	}
	return binary
}

// failedSeedPattern matches the seed and the violations in the output of a failed TestInvariants.
var failedSeedPattern = regexp.MustCompile(`(?s)` + harness.SeedEnv + `=(\d+): (.*?)trace:`)

// findFailingSeed runs the seeds from first to last with the mutant active. It returns the first seed that causes
// the expected violation, along with the violation. The violation is "" if no seed causes it.
func (m mutant) findFailingSeed(t *testing.T, binary string, first, last int) (seed int, violation string) {
	t.Helper()
	expected := regexp.MustCompile(`.*(` + m.violation + `).*`)
	for seed = first; seed <= last; seed++ {
		model := exec.CommandContext(t.Context(), binary, "-test.run=^TestInvariants$", fmt.Sprint("-seeds=", last-seed+1))
		model.Env = append(os.Environ(), envMutant+"="+m.name, fmt.Sprint(harness.SeedEnv, "=", seed))
		output, err := model.CombinedOutput()
		if err == nil {
			break
		}
		match := failedSeedPattern.FindStringSubmatch(string(output))
		if match == nil {
			t.Fatalf("TestInvariants failed without reporting a violation: %v\n%s", err, output)
		}
		seed, err = strconv.Atoi(match[1])
		must(err)
		if violation = expected.FindString(match[2]); violation != "" {
			return seed, strings.TrimSpace(violation)
		}
	}
	return 0, ""
}

// The mutants match source text, so refactoring can break them. For that reason, not even their patterns are checked in CI.
func TestMutantDetection(t *testing.T) {
	harness.SkipUnlessLong(t)
	const (
		maxSeeds = 4000
		// replayAttempts is greater than one because goroutine scheduling is nondeterministic. See the package comment.
		replayAttempts = 3
	)
	binary := buildWithMutants(t)
	for _, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			seed, violation := m.findFailingSeed(t, binary, 1, maxSeeds)
			if violation == "" {
				t.Fatalf("Expected a violation matching %q within %d seeds", m.violation, maxSeeds)
			}
			t.Logf("Found with seed %d: %s", seed, violation)
			for range replayAttempts {
				if _, violation := m.findFailingSeed(t, binary, seed, seed); violation != "" {
					return
				}
			}
			t.Errorf("Failed to reproduce the violation with seed %d in %d attempts", seed, replayAttempts)
		})
	}
}
