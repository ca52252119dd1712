package metrics

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/component-base/metrics"
	"k8s.io/utils/clock"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerlisters "github.com/trainjob/controller/generated/listers/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render/framework"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/undecodable"
)

// maxRuntimes is the maximum number of ClusterTrainingRuntime names used as label values. Names are
// selected in alphabetical order.
const maxRuntimes = 100

// maxReasons is the maximum number of preflight reasons, and of other reasons, that are used as label values.
const maxReasons = 100

// maxUndecodableNames is the maximum number of undecodable objects of each kind whose names are
// used as label values.
const maxUndecodableNames = 100

// Placeholder label values. Values in parentheses cannot collide with object names.
const (
	runtimeNamespaced = "(namespaced)" // any TrainingRuntime, because the names are user-controlled
	runtimeMissing    = "(missing)"    // a ClusterTrainingRuntime that does not exist
	runtimeOther      = "(other)"      // an external runtime, or a runtime over the maxRuntimes limit
	nameOther         = "(other)"      // the undecodable objects over the maxUndecodableNames limit
	stateUnknown      = "Unknown"
	frameworkNone     = "none"
	frameworkUnknown  = "unknown"
)

var states = []trainer.TrainJobState{
	trainer.TrainJobPending, trainer.TrainJobSuspended, trainer.TrainJobRunning,
	trainer.TrainJobComplete, trainer.TrainJobFailed, stateUnknown,
}

var stallReasons = []trainer.StallReason{trainer.StallPodsNotReady, trainer.StallNoProgress}

var failureCategories = []trainer.FailureCategory{
	trainer.CategoryDisruption, trainer.CategorySuspectedDisruption,
	trainer.CategoryNodeFault, trainer.CategoryPreflight, trainer.CategoryUnschedulable,
	trainer.CategoryStall, trainer.CategoryError,
}

// TrainJobSource holds the dependencies of the TrainJob metrics collector.
type TrainJobSource struct {
	TrainJobs               trainerlisters.TrainJobLister
	TrainingRuntimes        trainerlisters.TrainingRuntimeLister
	ClusterTrainingRuntimes trainerlisters.ClusterTrainingRuntimeLister
	Clock                   clock.PassiveClock
	DeadlineFrom            trainer.DeadlineFrom
	// IsLeader reports whether this replica is the leader. Only the leader counts TrainJobs, so
	// that the series can be summed across replicas.
	IsLeader func() bool
}

type trainJobCollector struct {
	metrics.BaseStableCollector
	TrainJobSource
	total         *metrics.Desc
	byReason      *metrics.Desc
	oldestPending *metrics.Desc
	timers        *metrics.Desc
	overdue       *metrics.Desc
	stalled       *metrics.Desc
	timeSpent     *metrics.Desc
	undecodable   *metrics.Desc

	mu sync.Mutex
	// reasons and preflightReasons hold the values that the reason label has had. They are
	// separate, because a tenant's container can report any preflight reason.
	reasons          sets.Set[string]
	preflightReasons sets.Set[string]
}

// NewTrainJobCollector returns a collector that counts the cached TrainJobs at every scrape.
func NewTrainJobCollector(source TrainJobSource) metrics.StableCollector {
	desc := func(name, help string, labels ...string) *metrics.Desc {
		return metrics.NewDesc(metrics.BuildFQName(namespace, subsystem, name), help, labels, nil, metrics.ALPHA, "")
	}
	return &trainJobCollector{
		TrainJobSource:   source,
		reasons:          sets.New[string](),
		preflightReasons: sets.New[string](),
		total: desc("trainjobs",
			"Number of TrainJobs by state, runtime and framework. Reported only by the leader.", "state", "runtime", "framework"),
		byReason: desc("trainjobs_by_reason",
			"Number of TrainJobs by state and reason. Reported only by the leader.", "state", labelReason),
		oldestPending: desc("oldest_pending_trainjob_age_seconds",
			"Longest time in seconds that any TrainJob has been Pending, by reason. Reported only by the leader.", labelReason),
		stalled: desc("trainjobs_stalled",
			"Number of stalled TrainJobs by reason. Reported only by the leader.", labelReason),
		timeSpent: desc("trainjobs_time_spent_seconds",
			"Time in seconds that the existing TrainJobs have spent in each state, by namespace. Reported only by the leader.",
			labelNamespace, "state"),
		undecodable: desc("undecodable_objects",
			"Number of TrainJobs and runtimes that cannot be decoded, by kind, namespace and name. Reported only by the leader.",
			"kind", labelNamespace, "name"),
		timers: desc("active_timers",
			"Number of TrainJobs with an active timer, by timer type. Always 0 on a standby replica.", labelTimer),
		overdue: desc("timer_max_overdue_seconds",
			"Time in seconds since the oldest unenforced timer expired, by timer type. Always 0 on a standby replica.", labelTimer),
	}
}

// DescribeWithStability implements metrics.StableCollector.
func (c *trainJobCollector) DescribeWithStability(ch chan<- *metrics.Desc) {
	for _, desc := range []*metrics.Desc{c.total, c.byReason, c.oldestPending, c.timers, c.overdue, c.stalled, c.timeSpent, c.undecodable} {
		ch <- desc
	}
}

// jobStats counts TrainJobs and tracks the maximum duration observed.
type jobStats struct {
	count   int
	longest time.Duration
}

func (t jobStats) add(d time.Duration) jobStats {
	return jobStats{count: t.count + 1, longest: max(t.longest, d)}
}

// stateLabel returns one of states. TrainJobs that finished under the Kubeflow Trainer controller
// have a terminal condition but no status.state.
func stateLabel(job *trainer.TrainJob) trainer.TrainJobState {
	if state := cmp.Or(job.Status.State, trainjob.TerminalState(job)); slices.Contains(states, state) {
		return state
	}

	return stateUnknown
}

// CollectWithStability implements metrics.StableCollector.
func (c *trainJobCollector) CollectWithStability(ch chan<- metrics.Metric) {
	gauge := func(desc *metrics.Desc, value float64, labels ...string) {
		ch <- metrics.NewLazyConstMetric(desc, metrics.GaugeValue, value, labels...)
	}

	var jobs []*trainer.TrainJob
	isLeader := c.IsLeader()
	if isLeader {
		jobs, _ = c.TrainJobs.List(labels.Everything()) // Listing from an in-memory store cannot fail.
		c.collectUndecodable(ch, jobs)
	}

	now := c.Clock.Now()
	allowedNames := c.allowedRuntimeNames()
	totals := map[runtimeLabels]map[trainer.TrainJobState]int{}
	byReason := map[reasonLabels]jobStats{}
	timers := map[Timer]jobStats{}
	stalled := map[trainer.StallReason]int{}
	namespaces := map[string]trainer.TimeSpent{}

	for _, job := range jobs {
		if undecodable.Err(job) != nil || !trainjob.IsManaged(job) {
			continue
		}

		state := stateLabel(job)
		runtime := c.runtimeLabels(job, allowedNames)
		if totals[runtime] == nil {
			totals[runtime] = map[trainer.TrainJobState]int{}
		}
		totals[runtime][state]++

		key := reasonLabels{state: state, reason: c.reasonLabel(job)}
		byReason[key] = byReason[key].add(trainjob.TimeInState(job, now))
		if stall := job.Status.GetStall(); stall != nil {
			stalled[stall.Reason]++
		}

		if spent := trainjob.TimeSpent(&job.Status, now); spent != nil {
			total := namespaces[job.Namespace]
			total.PendingSeconds += spent.PendingSeconds
			total.SuspendedSeconds += spent.SuspendedSeconds
			total.RunningSeconds += spent.RunningSeconds
			total.StalledSeconds += spent.StalledSeconds
			total.RestartingSeconds += spent.RestartingSeconds
			namespaces[job.Namespace] = total
		}

		if deadline, ok := trainjob.Deadline(job, c.DeadlineFrom, now); ok {
			timers[TimerDeadline] = timers[TimerDeadline].add(now.Sub(deadline))
		}
		if expiry, ok := trainjob.TTLExpiry(job); ok && !trainjob.IsBeingDeleted(job) {
			timers[TimerTTL] = timers[TimerTTL].add(now.Sub(expiry))
		}
	}

	// Export every state and stall reason, so that a series drops to zero instead of disappearing.
	for runtime, byState := range totals {
		for _, state := range states {
			gauge(c.total, float64(byState[state]), string(state), runtime.name, runtime.framework)
		}
	}

	if isLeader {
		for _, reason := range stallReasons {
			gauge(c.stalled, float64(stalled[reason]), string(reason))
		}
	}

	for key, stats := range byReason {
		gauge(c.byReason, float64(stats.count), string(key.state), key.reason)
		if key.state == trainer.TrainJobPending {
			gauge(c.oldestPending, stats.longest.Seconds(), key.reason)
		}
	}

	for name, total := range namespaces {
		gauge(c.timeSpent, float64(total.PendingSeconds), name, "Pending")
		gauge(c.timeSpent, float64(total.SuspendedSeconds), name, "Suspended")
		gauge(c.timeSpent, float64(total.RunningSeconds), name, "Running")
		gauge(c.timeSpent, float64(total.StalledSeconds), name, "Stalled")
		gauge(c.timeSpent, float64(total.RestartingSeconds), name, "Restarting")
	}

	for _, timer := range Timers() {
		gauge(c.timers, float64(timers[timer].count), string(timer))
		gauge(c.overdue, timers[timer].longest.Seconds(), string(timer))
	}
}

// collectUndecodable reports the TrainJobs and runtimes that cannot be decoded.
func (c *trainJobCollector) collectUndecodable(ch chan<- metrics.Metric, jobs []*trainer.TrainJob) {
	runtimes, _ := c.TrainingRuntimes.List(labels.Everything())
	clusterRuntimes, _ := c.ClusterTrainingRuntimes.List(labels.Everything())

	for kind, names := range map[string][]types.NamespacedName{
		trainer.TrainJobKind:               undecodableNames(jobs),
		trainer.TrainingRuntimeKind:        undecodableNames(runtimes),
		trainer.ClusterTrainingRuntimeKind: undecodableNames(clusterRuntimes),
	} {
		for _, name := range names[:min(len(names), maxUndecodableNames)] {
			ch <- metrics.NewLazyConstMetric(c.undecodable, metrics.GaugeValue, 1, kind, name.Namespace, name.Name)
		}

		others := max(len(names)-maxUndecodableNames, 0)
		ch <- metrics.NewLazyConstMetric(c.undecodable, metrics.GaugeValue, float64(others), kind, "", nameOther)
	}
}

// undecodableNames returns the sorted names of the objects that cannot be decoded.
func undecodableNames[T metav1.Object](objects []T) []types.NamespacedName {
	var names []types.NamespacedName
	for _, obj := range objects {
		if undecodable.Err(obj) != nil {
			names = append(names, types.NamespacedName{Namespace: obj.GetNamespace(), Name: obj.GetName()})
		}
	}

	slices.SortFunc(names, func(a, b types.NamespacedName) int { return strings.Compare(a.String(), b.String()) })
	return names
}

type reasonLabels struct {
	state  trainer.TrainJobState
	reason string
}

// reasonLabel returns status.reason, or labelValueOther if the label already has too many values.
func (c *trainJobCollector) reasonLabel(job *trainer.TrainJob) string {
	c.mu.Lock()
	defer c.mu.Unlock()

	reason := job.Status.Reason
	used := c.reasons
	if f := job.Status.LastFailure; trainjob.IsPreflightResult(f) && f.Reason == reason {
		used = c.preflightReasons
	}

	overLimit := used.Len() >= maxReasons && !used.Has(reason)
	if reason == "" || overLimit {
		return labelValueOther
	}

	used.Insert(reason)
	return reason
}

// allowedRuntimeNames returns the sorted runtime names that are allowed as values of the runtime label.
func (c *trainJobCollector) allowedRuntimeNames() []string {
	runtimes, _ := c.ClusterTrainingRuntimes.List(labels.Everything())
	var names []string
	for _, runtime := range runtimes {
		names = append(names, runtime.Name)
	}
	slices.Sort(names)
	return names[:min(len(names), maxRuntimes)]
}

type runtimeLabels struct {
	name      string
	framework string
}

// runtimeLabels returns the runtime and framework label values for a TrainJob. It reads the
// framework from the current runtime, because decoding every snapshot on each scrape would be too
// expensive.
func (c *trainJobCollector) runtimeLabels(job *trainer.TrainJob, allowedNames []string) runtimeLabels {
	result := runtimeLabels{name: runtimeOther, framework: frameworkUnknown}
	name := job.Spec.RuntimeRef.Name
	switch trainjob.RuntimeKind(job) {
	case trainer.Kind(trainer.ClusterTrainingRuntimeKind):
		runtime, err := c.ClusterTrainingRuntimes.Get(name)
		if err != nil {
			result.name = runtimeMissing
			break
		}
		result.framework = frameworkLabel(runtime.Spec.MLPolicy)
		if _, found := slices.BinarySearch(allowedNames, name); found {
			result.name = name
		}
	case trainer.Kind(trainer.TrainingRuntimeKind):
		result.name = runtimeNamespaced
		if runtime, err := c.TrainingRuntimes.TrainingRuntimes(job.Namespace).Get(name); err == nil {
			result.framework = frameworkLabel(runtime.Spec.MLPolicy)
		}
	}

	return result
}

func frameworkLabel(policy *trainer.MLPolicy) string {
	if name := framework.NameOf(policy); name != framework.None {
		return string(name)
	}
	return frameworkNone
}
