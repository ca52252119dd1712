package collector

import (
	"testing"
	"time"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/ledger"
	"github.com/trainjob/controller/pkg/history/usage"
	"github.com/trainjob/controller/test/util/builders"
)

// meter counts a world's GPU time while it passes, without looking at any record.
type meter struct {
	phase    ledger.Phase
	seconds  ledger.Seconds
	failures int
}

// pass lets time pass, and counts the GPUs of the pods that have not exited.
func (w *world) pass(d time.Duration) {
	w.now = w.now.Add(d)
	for _, pod := range w.pods {
		if pod.Status.ContainerStatuses[0].State.Running != nil {
			*w.meter.seconds.In(w.meter.phase) += int64(w.job.Status.Resources.GPUsPerNode) * int64(d.Seconds())
		}
	}
}

func (w *world) usage(f *fixture, since, until time.Time) usage.Row {
	query := usage.Query{Query: history.Query{Now: w.now}, Since: since, Until: until, By: usage.ByTrainJob}
	report, err := usage.NewReport(w.t.Context(), f.store, query)
	if err != nil {
		w.t.Fatal(err)
	}

	for _, row := range report.Rows {
		if row.UID == w.job.UID {
			return row
		}
	}

	return usage.Row{GPUHoursUncertain: report.Total.GPUHoursUncertain, FailedAttemptsUncertain: report.Total.FailedAttemptsUncertain}
}

// expectUsage checks that each server's figures are those of the meter or marked, and that two periods add up.
func (w *world) expectUsage(t *testing.T, seed uint64) (hasWrongFigure bool) {
	split := builders.Time(1 + w.random.IntN(5000))
	for _, f := range []*fixture{w.steady, w.flaky} {
		got := w.usage(f, builders.Epoch, w.now)
		hasWrongTime := got.GPUSeconds != w.meter.seconds
		hasWrongCount := got.FailedAttempts != w.meter.failures
		hasWrongFigure = hasWrongFigure || hasWrongTime || hasWrongCount

		if hasWrongTime && (f == w.steady || !got.GPUHoursUncertain) {
			t.Errorf("seed %d: got %+v, want %+v or, after an outage, a mark\n%q", seed, got, w.meter.seconds, w.story)
		}
		if hasWrongCount && (f == w.steady || !got.FailedAttemptsUncertain) {
			t.Errorf("seed %d: got %+v, want %d failed attempts or, after an outage, a mark\n%q", seed, got, w.meter.failures, w.story)
		}

		first, second := w.usage(f, builders.Epoch, split), w.usage(f, split, w.now)
		first.GPUSeconds.Add(second.GPUSeconds)
		if first.GPUSeconds != got.GPUSeconds || first.FailedAttempts+second.FailedAttempts != got.FailedAttempts {
			t.Errorf("seed %d: the periods before and after %v do not add up to %+v\n%q", seed, split, got, w.story)
		}
	}

	return hasWrongFigure
}
