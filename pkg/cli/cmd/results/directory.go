package results

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/transfer"
	"github.com/trainjob/controller/pkg/cli/workdir"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// The outcomes of a directory, besides Complete, Failed and Running.
const (
	// stateUnfinished is that of a run that was stopped, or in which a pod has not succeeded.
	stateUnfinished trainer.TrainJobState = "Unfinished"
	// stateUnconfirmed means that pod 0 has succeeded, and nothing shows that all other pods have started.
	stateUnconfirmed trainer.TrainJobState = "Unconfirmed"
	// stateOverlapped means that the files can be those of several runs.
	stateOverlapped trainer.TrainJobState = "Overlapped"
	// stateDamaged means that the record of the newest run, or the directory, cannot be read.
	stateDamaged trainer.TrainJobState = "Damaged"
	// stateUnknown is that of a run without a record.
	stateUnknown trainer.TrainJobState = "Unknown"
)

const (
	// exitTerminated is the launcher's exit code after SIGTERM, as in a drain.
	exitTerminated = 143
	// maxListedNames is the number of runs or pods that a message names.
	maxListedNames = 10
)

// directory is a working directory, which has the files of its newest run.
type directory struct {
	path string
	// runs is not empty. The newest run, which is the last to have used the directory, comes last.
	runs []run
	// isWaiting is true for the future directory of a TrainJob that has not started. That is its only run.
	isWaiting bool
}

// groupByDirectory returns the directories that have runs, sorted by their paths.
func groupByDirectory(listed []transfer.DirectoryRun, jobs liveJobs) []directory {
	byPath := map[string][]run{}
	for _, r := range listed {
		if r.Error == "" || r.IsWorkdir {
			byPath[r.Directory] = append(byPath[r.Directory], newRun(r, jobs[r.ID]))
		}
	}

	var directories []directory
	for _, path := range slices.Sorted(maps.Keys(byPath)) {
		runs := byPath[path]
		if writers := slices.DeleteFunc(slices.Clone(runs), func(r run) bool { return r.changedNothing() }); len(writers) > 0 {
			runs = writers
		}

		directories = append(directories, directory{path: path, runs: runs})
	}

	return directories
}

func (d directory) newest() *run { return &d.runs[len(d.runs)-1] }

// matches reports whether a directory can belong to a sweep. It stays in the sweep if a user continues
// it without the label, and a damaged record can have had any label.
func (d directory) matches(selector labels.Selector) bool {
	return d.describeDamage() != "" || slices.ContainsFunc(d.runs, func(r run) bool { return selector.Matches(labels.Set(r.record.Labels)) })
}

// describeDamage returns why the directory's newest run cannot be read, or "".
func (d directory) describeDamage() string {
	for _, r := range d.runs {
		if r.Error != "" {
			return "cannot read the directory: " + r.Error
		}
		// Nothing shows when that run was, as if the user may not read its record.
		if r.Problem != "" && r.Modified == 0 {
			return describeProblem(&r)
		}
	}
	if newest := d.newest(); newest.Problem != "" {
		return describeProblem(newest)
	}

	return ""
}

func describeProblem(r *run) string {
	return fmt.Sprintf("the record %s is damaged: %s", r.Path, r.Problem)
}

// outcome returns whether the directory has a finished model, and otherwise why not.
func (d directory) outcome() (state trainer.TrainJobState, message string) {
	if !workdir.IsValidDir(d.path) {
		return stateDamaged, "the name of the directory has characters that cannot be printed: rename it"
	}
	if damage := d.describeDamage(); damage != "" {
		return stateDamaged, damage
	}

	newest := d.newest()
	var overlapping []string
	for _, r := range d.runs[:len(d.runs)-1] {
		isTied := r.Number != nil && ptr.Equal(r.Number, newest.Number)
		if isTied || r.Alive || r.end.After(newest.start) || r.outlasts(newest) {
			overlapping = append(overlapping, cmp.Or(r.Name, "a run without a record"))
		}
	}
	if len(overlapping) > 0 {
		return stateOverlapped, fmt.Sprintf("%s overlapped with %s, so the files can be those of either", newest.Name,
			textutil.Abbreviate(overlapping, maxListedNames))
	}

	return newest.outcome()
}

// describeReplaced returns which earlier run had a value for a metric that the newest run lacks, or "".
// If metric is "", any one counts.
func (d directory) describeReplaced(metric string) string {
	newest := d.newest()
	if _, value := newest.score(metric); value != "" {
		return ""
	}

	for _, r := range slices.Backward(d.runs[:len(d.runs)-1]) {
		if name, value := r.score(metric); value != "" {
			return fmt.Sprintf("%s had %s %s, but the later run %s has none, and may have replaced its model",
				r.Name, name, value, cmp.Or(newest.Name, "without a record"))
		}
	}

	return ""
}

// score returns a metric of a Complete run, or an empty value. If metric is "", it chooses one.
func (r *run) score(metric string) (name string, value metricValue) {
	if state, _ := r.outcome(); state != trainer.TrainJobComplete || len(r.record.Metrics) == 0 {
		return "", ""
	}

	name = cmp.Or(metric, slices.Min(slices.Collect(maps.Keys(r.record.Metrics))))

	return name, r.record.Metrics[name]
}

// outcome returns the state of a run whose record is not damaged. A status can only disqualify a run.
func (r *run) outcome() (state trainer.TrainJobState, message string) {
	if r.job.isUnfinished() {
		return cmp.Or(r.job.Status.State, trainer.TrainJobPending), r.job.Status.Message
	}

	state, message = r.recordedOutcome()
	if state != trainer.TrainJobFailed && r.job.hasLostModel() {
		return trainer.TrainJobFailed, r.job.Status.Message
	}

	return state, message
}

func (r *run) recordedOutcome() (state trainer.TrainJobState, message string) {
	last := r.lastAttempt()
	switch {
	case r.Path == "":
		return stateUnknown, "the newest run has no record"
	case r.Alive:
		return trainer.TrainJobRunning, ""
	case last.ExitCode == nil:
		return stateUnfinished, "pod 0 was killed"
	case *last.ExitCode == exitTerminated:
		return stateUnfinished, "pod 0 was stopped"
	case *last.ExitCode != 0:
		return trainer.TrainJobFailed, fmt.Sprintf("pod 0 exited with code %d", *last.ExitCode)
	case last.Error != "":
		return trainer.TrainJobFailed, last.Error
	case r.record.Elastic:
		// Pod 0 waits for the pods that train with it. Any other one was removed or lost on the way.
	case len(r.Unfinished) > 0:
		return stateUnfinished, "not all pods have succeeded: " + textutil.Abbreviate(r.Unfinished, maxListedNames)
	case r.LoggedPods > 0 && r.LoggedPods < r.record.Nodes:
		// A pod that never starts leaves no marker. Without any log, a user has deleted them to free space.
		return stateUnconfirmed, fmt.Sprintf("only %d of %d pods have a log, so the others may not have started", r.LoggedPods, r.record.Nodes)
	}

	return trainer.TrainJobComplete, ""
}
