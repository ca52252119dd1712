package main

import (
	"context"
	"fmt"
	"slices"
)

// Metrics of the large scenario.
const (
	largeCPUPerPod    = "CPU per pod"
	largeStatusWrites = "status writes"
	largeRestart      = "pod failure to pods running"

	largeCPUGrowth    = "CPU per pod, largest / smallest TrainJob"
	largeWritesGrowth = "status writes, largest / smallest TrainJob"
	largeRestartRatio = "restart of the largest TrainJob, backoffLimit / JobSet"
)

// runLargeScenario starts, fails and restarts one TrainJob of each size. Each build of the controller restarts them on a
// control plane of its own, and JobSet does so on another one.
func (b *bench) runLargeScenario(ctx context.Context) error {
	// Other controllers do not restart TrainJobs.
	builds := slices.DeleteFunc(slices.Clone(b.controllers), func(c command) bool { return isPeer(c.name) })
	for range b.options.runs {
		for _, c := range builds {
			if err := b.measureLargeJobs(ctx, c, byController); err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
		}
		if err := b.measureLargeJobs(ctx, b.currentBuild(), byJobSet); err != nil {
			return err
		}
	}

	smallest, largest := b.options.large[0], b.options.large[len(b.options.large)-1]
	jobSetRestart, _ := b.results.find(largeScenario(byJobSet, largest), currentName, 1, largeRestart)
	for _, c := range builds {
		value := func(pods int, metric string) float64 {
			v, _ := b.results.find(largeScenario(byController, pods), c.name, 1, metric)
			return v
		}
		recorder := b.results.recorder("large", c.name, 1)
		if cpu := value(smallest, largeCPUPerPod); cpu > 0 { // CPU time has a resolution of 10 ms.
			recorder.add(largeCPUGrowth, "×", value(largest, largeCPUPerPod)/cpu)
		}
		recorder.add(largeWritesGrowth, "×", value(largest, largeStatusWrites)/value(smallest, largeStatusWrites))
		recorder.add(largeRestartRatio, "×", value(largest, largeRestart)/jobSetRestart)
	}
	return nil
}

// largeScenario returns the name under which the results for one TrainJob are recorded.
func largeScenario(runtime string, pods int) string {
	return fmt.Sprintf("large, %d pods, %s", pods, runtime)
}

// measureLargeJobs records the results for one TrainJob of each size with the given runtime.
func (b *bench) measureLargeJobs(ctx context.Context, c command, runtime string) error {
	return b.withFullStack(ctx, c, func(env *environment, s *process) error {
		for _, pods := range b.options.large {
			result, err := env.measureRestart(ctx, s, runtime, pods)
			if err != nil {
				return err
			}
			_, statusWrites := countStatusWrites(result.requests)
			recorder := b.results.recorder(largeScenario(runtime, pods), c.name, 1)
			recorder.recordDuration("create to pods running", result.start)
			recorder.recordDuration(largeRestart, result.restart)
			recorder.recordDuration("last pod failure to first new pod", result.handover)
			recorder.recordDuration("CPU", result.cpu)
			recorder.add(largeCPUPerPod, "ms", result.cpu.Seconds()*1000/float64(pods))
			recorder.add(largeStatusWrites, "", float64(statusWrites))
			recorder.add("requests excluding watches and the Lease", "", float64(countRequests(result.requests, isNotWatchOrLease)))
		}
		return nil
	})
}
