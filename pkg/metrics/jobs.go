package metrics

import (
	"time"

	"k8s.io/component-base/metrics"
)

// Group is what jobs are counted by.
type Group struct {
	State, Runtime, Framework string
}

// Waiting is how many jobs wait for one thing.
type Waiting struct {
	Jobs int
	// Longest is how long the one has waited that has waited for longest; of a timer, for
	// its effect after it was due.
	Longest time.Duration
}

// JobCounts are the jobs counted. Whoever counts sees to it that the values of Group and
// the reasons are few.
type JobCounts struct {
	Jobs    map[Group]int
	Pending map[string]Waiting // by reason
	Timers  map[Timer]Waiting
}

// NewJobs returns a collector that calls count at every scrape. Nil is for replicas that
// do not lead, or each job would be counted as often as there are replicas: it exports
// timers with zero, and nothing else.
func NewJobs(count func() *JobCounts) metrics.StableCollector {
	desc := func(name, help string, labels ...string) *metrics.Desc {
		return metrics.NewDesc(metrics.BuildFQName(namespace, subsystem, name), help, labels, nil, metrics.ALPHA, "")
	}
	return &jobs{
		count:   count,
		byGroup: desc("trainjobs", "Number of TrainJobs by state, by runtime and by its framework. Only the leader exports it.", "state", "runtime", "framework"),
		pending: desc("trainjobs_pending", "Number of TrainJobs that are Pending, by reason. Only the leader exports it.", labelReason),
		longest: desc("trainjobs_pending_longest_seconds",
			"How long that TrainJob has been Pending that has been so for longest, by reason. Only the leader exports it.", labelReason),
		timers: desc("timer_waiting_jobs",
			"Number of TrainJobs that a timer runs for, by timer. 0 on a replica that is not the leader.", labelTimer),
		// What is late is measured while it still is: lateness is known only afterwards.
		overdue: desc("timer_overdue_longest_seconds",
			"How long ago the timer was due that has been due for longest without effect, by timer. 0 if none is, and on a replica that is not the leader.", labelTimer),
	}
}

type jobs struct {
	metrics.BaseStableCollector
	count                                      func() *JobCounts
	byGroup, pending, longest, timers, overdue *metrics.Desc
}

// DescribeWithStability names the metrics of this collector.
func (j *jobs) DescribeWithStability(descriptions chan<- *metrics.Desc) {
	for _, d := range []*metrics.Desc{j.byGroup, j.pending, j.longest, j.timers, j.overdue} {
		descriptions <- d
	}
}

// CollectWithStability counts the jobs.
func (j *jobs) CollectWithStability(series chan<- metrics.Metric) {
	counts := j.count()
	if counts == nil {
		counts = &JobCounts{}
	}
	gauge := func(desc *metrics.Desc, value float64, labels ...string) {
		series <- metrics.NewLazyConstMetric(desc, metrics.GaugeValue, value, labels...)
	}
	for g, count := range counts.Jobs {
		gauge(j.byGroup, float64(count), g.State, g.Runtime, g.Framework)
	}
	for reason, waiting := range counts.Pending {
		gauge(j.pending, float64(waiting.Jobs), reason)
		gauge(j.longest, notNegative(waiting.Longest), reason)
	}
	for _, timer := range Timers() {
		gauge(j.timers, float64(counts.Timers[timer].Jobs), string(timer))
		gauge(j.overdue, notNegative(counts.Timers[timer].Longest), string(timer))
	}
}
