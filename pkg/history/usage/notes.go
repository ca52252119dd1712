package usage

import (
	"fmt"
	"slices"
	"time"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob"
)

// maxTracedGap is the longest gap from which each TrainJob leaves a marked record, so that a restart of the server need not mark
// all rows. By default, a watch can resume for five minutes, and events remain for an hour.
const maxTracedGap = 5 * time.Minute

// explain marks the figures for which TrainJobs can be missing, and adds a note for each cause of a mark.
func (s *sum) explain(r *Report, coverage history.Coverage) {
	r.Notes = []string{"Training includes the steps that a restart repeats, because the history server cannot know them."}
	if s.By == ByNode {
		r.Notes = []string{"An error of several ranks has no node. Evictions, preemptions and deletions are not failures."}
	}

	note := func(format string, args ...any) {
		r.Notes = append(r.Notes, history.UncertainMark+" "+fmt.Sprintf(format, args...))
	}
	markRows := func(isAffected func(*Row) bool) {
		r.Total.mark()
		if r.Others != nil {
			r.Others.mark()
		}
		for i := range r.Rows {
			// A missing TrainJob does not change the figures of another.
			if s.By != ByTrainJob && isAffected(&r.Rows[i]) {
				r.Rows[i].mark()
			}
		}
	}
	all := func(*Row) bool { return true }

	if s.unobserved > 0 && (r.Total.GPUHoursUncertain || r.Total.FailedAttemptsUncertain) {
		note("The figures of %s can be too low, because of a gap in the record or missing pods.", countTrainJobs(s.unobserved))
	}
	if s.unlimited > 0 {
		note("Failed attempts can be missing for %s that restarted without a backoffLimit.", countTrainJobs(s.unlimited))
	}
	if s.unaccounted > 0 {
		markRows(all)
		note("After its upgrade, the history server is still adding up %s. Try again in a few minutes.", countTrainJobs(s.unaccounted))
	}
	if s.Since.Before(coverage.Start) {
		markRows(all)
		note("The period begins before the first record of the history server, at %s.", formatTime(coverage.Start))
	}

	var purged time.Time
	for namespace, until := range coverage.PurgedUntil {
		if s.Namespaces == nil || slices.Contains(s.Namespaces, namespace) {
			purged = trainjob.LatestTime(purged, until)
		}
	}
	if purged.After(s.Since) {
		markRows(func(row *Row) bool { return s.By != ByNamespace || coverage.PurgedUntil[row.Key].After(s.Since) })
		note("Retention may have deleted the records of TrainJobs that were deleted until %s.", formatTime(purged))
	}

	unwatched, canHideTrainJobs := s.unwatched(coverage)
	if canHideTrainJobs {
		markRows(all)
	}
	if unwatched > 0 {
		r.Total.mark()
		note("The history server was not watching for %s of the period, and can have missed whole TrainJobs then.",
			timeline.FormatDuration(unwatched))
	}
}

// unwatched returns the part of the period that is in gaps, and whether one of them is too long to be traced.
func (s *sum) unwatched(coverage history.Coverage) (total time.Duration, canHideTrainJobs bool) {
	for _, gap := range s.gaps {
		seconds := max(min(gap.End.Unix(), s.until)-max(gap.Start.Unix(), s.since, coverage.Start.Unix()), 0)
		total += time.Duration(seconds) * time.Second
		canHideTrainJobs = canHideTrainJobs || (seconds > 0 && gap.End.Sub(gap.Start) > maxTracedGap)
	}

	return total, canHideTrainJobs
}

func countTrainJobs(n int) string {
	if n == 1 {
		return "1 TrainJob"
	}
	return formatCount(n) + " TrainJobs"
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }
