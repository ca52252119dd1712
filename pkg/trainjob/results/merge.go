package results

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// Metrics returns a copy of the metrics in a status, which may be nil. A value without a reportTime,
// as Kubeflow Trainer and earlier releases store it, gets the time and the percentage of the status.
func Metrics(status *trainer.TrainerStatus) []trainer.Metric {
	if status == nil {
		return nil
	}

	metrics := slices.Clone(status.Metrics)
	for i := range metrics {
		if metrics[i].ReportTime.IsZero() {
			metrics[i].ReportTime = status.LastUpdatedTime
			metrics[i].ProgressPercentage = status.ProgressPercentage
		}
	}

	return metrics
}

// IsResult reports whether a value is from the result of training, and not from a progress report.
func IsResult(metric trainer.Metric) bool { return metric.Source == trainer.MetricSourceResult }

// Caveat returns why a value of a Complete TrainJob may not be that of its final model, as in "at 80%
// in attempt 1", or "". restarts is the TrainJob's number of restarts.
func Caveat(metric trainer.Metric, state trainer.TrainJobState, restarts int32) string {
	if state != trainer.TrainJobComplete || IsResult(metric) {
		return ""
	}

	var parts []string
	if percentage := metric.ProgressPercentage; percentage != nil && *percentage < 100 {
		parts = append(parts, fmt.Sprintf("at %d%%", *percentage))
	}
	if metric.Attempt > 0 && metric.Attempt <= restarts {
		parts = append(parts, fmt.Sprintf("in attempt %d", metric.Attempt))
	}

	return strings.Join(parts, " ")
}

// AddReport returns a status, which may be nil, with the values of a progress report. The report can
// itself be a result of AddReport. The status keeps what the report omits, except for the remaining time.
func AddReport(status, report *trainer.TrainerStatus, now time.Time) *trainer.TrainerStatus {
	merged := ptr.Deref(status, trainer.TrainerStatus{})
	merged.Metrics = Metrics(status)

	for _, metric := range Metrics(report) {
		i := indexOf(merged.Metrics, metric.Name)
		if i >= 0 && !replacesValue(metric, merged.Metrics[i], now) {
			continue
		}
		metric.ProgressPercentage = cmp.Or(metric.ProgressPercentage, merged.ProgressPercentage)
		merged.Metrics = put(merged.Metrics, metric)
	}

	incoming := position{time: report.LastUpdatedTime.Time, percentage: report.ProgressPercentage}
	if !incoming.precedes(position{time: merged.LastUpdatedTime.Time, percentage: merged.ProgressPercentage}, now) {
		merged.ProgressPercentage = cmp.Or(report.ProgressPercentage, merged.ProgressPercentage)
		merged.EstimatedRemainingSeconds = report.EstimatedRemainingSeconds
		merged.LastUpdatedTime = report.LastUpdatedTime
	}

	return &merged
}

func replacesValue(reported, stored trainer.Metric, now time.Time) bool {
	isSame := reported.Value == stored.Value && reported.ReportTime.Equal(&stored.ReportTime) && reported.ProgressPercentage == nil
	if IsResult(stored) || isSame {
		return false
	}
	incoming := position{time: reported.ReportTime.Time, percentage: reported.ProgressPercentage}

	return !incoming.precedes(position{time: stored.ReportTime.Time, percentage: stored.ProgressPercentage}, now)
}

// position orders reports, which can arrive through different replicas.
type position struct {
	time       time.Time
	percentage *int32
}

func (p position) precedes(stored position, now time.Time) bool {
	// A stored time in the future would otherwise block all reports.
	if stored.time.After(now) {
		return false
	}
	// Times have a resolution of one second, in which the last two steps can both report. A report
	// without a percentage can follow them with the final metrics.
	if p.time.Equal(stored.time) {
		return ptr.Deref(stored.percentage, 0) == 100 && ptr.Deref(p.percentage, 100) < 100
	}

	return p.time.Before(stored.time)
}

// WithResult returns a status, which may be nil, with the result of an attempt instead of any earlier
// one. If result is nil, it only removes the earlier one.
func WithResult(status *trainer.TrainerStatus, result *Result, attempt int32, now metav1.Time) *trainer.TrainerStatus {
	merged := ptr.Deref(status, trainer.TrainerStatus{LastUpdatedTime: now})
	earlier := merged.Metrics
	metrics := ptr.Deref(result, Result{}).Metrics
	if len(metrics) == 0 && !slices.ContainsFunc(earlier, IsResult) {
		return status
	}

	merged.Metrics = slices.DeleteFunc(slices.Clone(earlier), func(metric trainer.Metric) bool {
		return IsResult(metric) && indexOf(metrics, metric.Name) < 0
	})
	for _, metric := range metrics {
		metric.Source = trainer.MetricSourceResult
		metric.Attempt = attempt
		metric.ReportTime = now
		// Every sync until the TrainJob finishes records the result, which must not cause a write.
		if i := indexOf(earlier, metric.Name); i >= 0 && IsResult(earlier[i]) && earlier[i].Attempt == attempt {
			metric.ReportTime = earlier[i].ReportTime
		}
		merged.Metrics = put(merged.Metrics, metric)
	}

	return &merged
}

func indexOf(metrics []trainer.Metric, name string) int {
	return slices.IndexFunc(metrics, func(metric trainer.Metric) bool { return metric.Name == name })
}

// put replaces or appends a value in place. Beyond MaxMetrics, it removes the oldest one from a report.
func put(metrics []trainer.Metric, metric trainer.Metric) []trainer.Metric {
	if i := indexOf(metrics, metric.Name); i >= 0 {
		metrics[i] = metric
		return metrics
	}

	metrics = append(metrics, metric)
	oldest := -1
	for i := range metrics {
		if IsResult(metrics[i]) {
			continue
		}
		if oldest < 0 || metrics[i].ReportTime.Before(&metrics[oldest].ReportTime) {
			oldest = i
		}
	}
	if len(metrics) > MaxMetrics && oldest >= 0 {
		return slices.Delete(metrics, oldest, oldest+1)
	}

	return metrics
}
