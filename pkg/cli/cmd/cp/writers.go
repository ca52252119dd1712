package cp

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/cli/transfer"
	"github.com/trainjob/controller/pkg/cli/workdir"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/textutil"
)

const (
	// maxRunsBytes limits the list of runs, which the pod controls.
	maxRunsBytes = 16 << 20
	// maxListedNames is the maximum number of files or TrainJobs that a message names.
	maxListedNames = 10
	// maxPeriods limits the argument that holds the periods, and the work for each copied file.
	maxPeriods = 100
	// forever is the end of a period that has not ended.
	forever = math.MaxInt64
)

// findOtherWriters returns when other TrainJobs have run in the directory, since the named one started.
func (o *copyOptions) findOtherWriters(
	ctx context.Context, c *cluster.Client, pod string, d *workdir.Directory,
) ([]transfer.Period, error) {
	if o.name == "" || d.Settings.Workdir == nil {
		return nil, nil
	}

	// The directory has what matters most, so this also works without the permission to list.
	list, err := c.Trainer.TrainJobs(c.Namespace).List(ctx, metav1.ListOptions{})
	if cluster.IgnoreForbidden(err) != nil {
		return nil, err
	}

	jobs := map[string]*trainer.TrainJob{}
	names := map[string]string{}
	for i := range list.Items {
		job := &list.Items[i]
		if settings, _ := launch.GetSettings(job); settings.RunsIn(d.Settings.Workdir) {
			jobs[settings.ID] = job
			names[settings.ID] = job.Name
		}
	}

	var runs []transfer.Run
	err = workdir.ReadOutput(ctx, c, pod, transfer.RunsCommand(d.Settings.Dir(), o.name, names), func(stdout io.Reader) error {
		return json.NewDecoder(io.LimitReader(stdout, maxRunsBytes)).Decode(&runs)
	})
	if err != nil {
		return nil, fmt.Errorf("%w: cannot list the runs of the directory: %v", transfer.ErrIncomplete, err)
	}

	periods, warning := otherWriters(o.name, runs, jobs)
	if warning != "" {
		o.Stderr.Printf("Warning: %s\n", output.CollapseWhitespace(warning))
	}

	return periods, nil
}

// otherWriters returns the periods in which other runs have overlapped with the latest one that has a
// name, or followed it. The warning names the runs for which that is unknown. jobs holds the directory's
// TrainJobs that still exist, by ID.
func otherWriters(name string, runs []transfer.Run, jobs map[string]*trainer.TrainJob) (periods []transfer.Period, warning string) {
	var own *transfer.Run
	for i, run := range runs {
		if slices.Equal(run.Names, []string{name}) {
			own = &runs[i]
		}
	}
	for id, job := range jobs {
		if job.Name == name && own != nil && own.ID != id {
			own = nil // That was a deleted TrainJob with the same name.
		}
	}

	doubtful := sets.New[string]()
	for _, run := range runs {
		writer := cmp.Or(strings.Join(run.Names, " or "), "an unnamed run")
		if own == nil {
			doubtful.Insert(writer)
			continue
		}
		if run.ID == own.ID {
			continue
		}

		end, isKnown := findEnd(run, jobs[run.ID])
		switch {
		case isKnown:
		case end >= own.Start:
			end = forever // A program can save its model long after its last output.
		case run.Code == own.Code && writer != name: // The run command rejects other code while a TrainJob is unfinished.
			doubtful.Insert(writer)
		}

		start := max(run.Start, own.Start)
		for _, pause := range run.Pauses {
			if pause.Start < pause.End {
				periods = append(periods, transfer.Period{Name: writer, Start: start, End: pause.Start})
				start = max(start, pause.End)
			}
		}
		periods = append(periods, transfer.Period{Name: writer, Start: start, End: end})
	}

	periods = limitPeriods(slices.DeleteFunc(periods, func(p transfer.Period) bool { return p.End < p.Start }))
	switch {
	case doubtful.Len() == 0:
	case own == nil:
		warning = fmt.Sprintf("the directory does not show that %s has started, so its files can be those of %s", name, describeNames(doubtful))
	default:
		warning = fmt.Sprintf("the directory does not show whether these runs had ended when %s started: %s", name, describeNames(doubtful))
	}

	return periods, warning
}

// limitPeriods replaces the periods beyond maxPeriods with one that encloses them.
func limitPeriods(periods []transfer.Period) []transfer.Period {
	if len(periods) <= maxPeriods {
		return periods
	}

	rest := transfer.Period{Name: "a later run", Start: forever}
	for _, period := range periods[maxPeriods:] {
		rest.Start = min(rest.Start, period.Start)
		rest.End = max(rest.End, period.End)
	}

	return append(periods[:maxPeriods], rest)
}

// findEnd returns until when a run could write or, if that is not known, when it last did. job is nil
// if the TrainJob is gone.
func findEnd(run transfer.Run, job *trainer.TrainJob) (end float64, isKnown bool) {
	end = max(run.End, run.LastOutput)
	switch {
	case job != nil && job.Status.State == trainer.TrainJobRunning:
		return forever, true
	case run.End > 0:
		return end, true
	case job != nil && trainjob.IsFinished(job) && job.Status.CompletionTime != nil:
		return max(end, float64(job.Status.CompletionTime.Unix()+1)), true // The time is rounded down.
	}

	return end, false
}

// withheldFilesError returns how to fetch the files that other runs can have written, or nil if there are none.
func (o *copyOptions) withheldFilesError(c *cluster.Client, d *workdir.Directory, result transfer.Progress) error {
	if result.Withheld.Len() == 0 || d.Settings.Workdir == nil {
		return nil
	}

	source := o.source
	if name, _ := splitSource(source); name != "" || strings.HasPrefix(source, "-") || strings.HasPrefix(source, ":") {
		source = "./" + source
	}

	dir := d.Settings.Workdir

	return fmt.Errorf("did not copy %s, which %s may not have written: %s also ran in directory %s at the time. "+
		"To copy it anyway, run:\n  %s",
		describeNames(result.Withheld), o.name, describeNames(result.Writers), dir, o.Suggest(c, "cp", dir.Claim+":"+dir.Dir, source, o.destArg))
}

// describeNames formats names that come from a pod.
func describeNames(names sets.Set[string]) string {
	return output.CollapseWhitespace(textutil.Abbreviate(sets.List(names), maxListedNames))
}
