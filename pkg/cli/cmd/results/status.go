package results

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/transfer"
	"github.com/trainjob/controller/pkg/cli/workdir"
	"github.com/trainjob/controller/pkg/trainjob"
	trainjobresults "github.com/trainjob/controller/pkg/trainjob/results"
)

// liveJob is a TrainJob that still exists. Its status knows about all pods, and a record only about pod 0.
type liveJob struct {
	*trainer.TrainJob
	settings launch.Settings
}

// liveJobs holds the TrainJobs that run in or below a directory, by the ID of their run.
type liveJobs map[string]*liveJob

// listJobs returns no TrainJobs, and warns, if the user may not list them.
func listJobs(ctx context.Context, c *cluster.Client, top *launch.Workdir) (liveJobs, error) {
	list, err := c.Trainer.TrainJobs(c.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, workdir.SkipCheck(c, "a TrainJob has failed, or has not finished", err)
	}

	return selectJobs(list.Items, top), nil
}

func selectJobs(all []trainer.TrainJob, top *launch.Workdir) liveJobs {
	jobs := liveJobs{}
	for i := range all {
		job := &all[i]
		settings, _ := launch.GetSettings(job)
		dir := settings.Workdir
		isAbandoned := job.DeletionTimestamp != nil && !trainjob.IsFinished(job)
		if dir == nil || dir.Claim != top.Claim || !workdir.IsValidDir(dir.Dir) || isAbandoned {
			continue
		}

		if top.Dir == "." || dir.Dir == top.Dir || workdir.IsBelow(dir.Dir, top.Dir) {
			jobs[settings.ID] = &liveJob{TrainJob: job, settings: settings}
		}
	}

	return jobs
}

// notListed returns the TrainJobs whose runs the claim does not show, sorted by name.
func (jobs liveJobs) notListed(runs []transfer.DirectoryRun) []*liveJob {
	remaining := maps.Clone(jobs)
	for _, r := range runs {
		delete(remaining, r.ID)
	}

	return slices.SortedFunc(maps.Values(remaining), func(a, b *liveJob) int { return cmp.Compare(a.Name, b.Name) })
}

// findMissedDirectories returns the directories of TrainJobs that a search can have skipped, because they
// are hidden, behind a link, or deep inside another working directory.
func (jobs liveJobs) findMissedDirectories(top *launch.Workdir, runs []transfer.DirectoryRun) []string {
	missed := sets.New[string]()
	for _, job := range jobs.notListed(runs) {
		dir := job.settings.Workdir.Dir
		isDirectChild := path.Dir(dir) == top.Dir && !strings.HasPrefix(path.Base(dir), ".")
		if !isDirectChild && dir != top.Dir {
			missed.Insert(dir)
		}
	}
	for _, r := range runs {
		missed.Delete(r.Directory)
	}

	return sets.List(missed)
}

// listWaiting returns a directory for each unfinished TrainJob that has not started on the claim yet.
func (jobs liveJobs) listWaiting(runs []transfer.DirectoryRun) []directory {
	var waiting []directory
	for _, job := range jobs.notListed(runs) {
		if trainjob.IsFinished(job.TrainJob) {
			continue
		}

		s := job.settings
		r := run{job: job, record: record{
			Command:   s.Command,
			Commit:    s.Commit,
			Modified:  s.Modified,
			Image:     s.Image,
			Labels:    s.Labels,
			Env:       s.Env,
			Nodes:     s.Nodes,
			Elastic:   s.Elastic,
			Processes: int32(s.Processes),
			GPUs:      s.GPUs,
		}}
		r.Name = job.Name
		waiting = append(waiting, directory{path: s.Workdir.Dir, runs: []run{r}, isWaiting: true})
	}

	return waiting
}

// isUnfinished reports whether the TrainJob can still train. job can be nil.
func (job *liveJob) isUnfinished() bool { return job != nil && !trainjob.IsFinished(job.TrainJob) }

// hasLostModel reports whether training has failed. If only a later step has, such as an upload, the
// status keeps the result. job can be nil.
func (job *liveJob) hasLostModel() bool {
	if job == nil || trainjob.TerminalState(job.TrainJob) != trainer.TrainJobFailed {
		return false
	}

	return !slices.ContainsFunc(trainjobresults.Metrics(job.Status.TrainerStatus), trainjobresults.IsResult)
}

// outlasts reports whether other pods of a run whose pod 0 has succeeded can have been writing when a
// later run started.
func (r *run) outlasts(later *run) bool {
	hasSucceeded := ptr.Deref(r.lastAttempt().ExitCode, -1) == 0
	if r.job == nil || r.Unpacked == 0 || r.record.Nodes == 1 || !hasSucceeded {
		return false
	}
	if r.job.isUnfinished() {
		return r.job.Status.State == trainer.TrainJobRunning
	}

	// The controller's clock has set the first two times, and a node's the last.
	start := later.start
	if later.job != nil {
		if observed := cmp.Or(later.job.Status.FirstRunningTime, later.job.Status.FirstStartTime); observed != nil {
			start = observed.Time
		}
	}

	return ptr.Deref(r.job.Status.CompletionTime, metav1.Time{}).After(start)
}
