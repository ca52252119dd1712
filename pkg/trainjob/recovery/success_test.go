package recovery_test

import (
	"slices"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
)

func TestCompletion(t *testing.T) {
	criteriaMet := with(elastic, pod("p1", unreachable, evicted(20)), pod("p1b", exited(0, 100)), pod("p0", exited(0, 100)),
		succeededPods("node", 2), jobCondition("node", batchv1.JobSuccessCriteriaMet, 101))
	launcherSucceeded := with(mpi, pod("l", exited(0, 100)), succeededPods("launcher", 1), jobCondition("launcher", batchv1.JobComplete, 101))
	workerFailed := slices.Concat(launcherSucceeded, with(pod("p1", exited(1, 101)), failedAt(102)))
	runCases(t, map[string]testCase{
		"the Job waits for a lost pod":                        {now: 101, opts: criteriaMet, want: "Complete AllJobsCompleted"},
		"the Job waits for a lost pod without a backoffLimit": {now: 101, opts: append(with(handsOff), criteriaMet...), want: "Complete AllJobsCompleted"},
		"the Job waits for a terminating pod": {
			now: 101, opts: append(criteriaMet[:6:6], pod("p2", deleted(101))), want: "None", requeue: 60,
		},
		"the JobSet is about to complete":                  {now: 101, opts: launcherSucceeded, want: "None"},
		"a worker fails after the launcher has succeeded":  {now: 103, opts: workerFailed, want: "Complete AllJobsCompleted"},
		"a worker fails the JobSet without a backoffLimit": {now: 103, opts: append(with(handsOff), workerFailed...), want: "None Error/Error p1"},
		"only an initializer has succeeded": {
			now: 103,
			opts: with(withReplicatedJob("dataset", "", 1), jobCondition("dataset", batchv1.JobComplete, 5),
				pod("p1", exited(1, 101)), failedAt(102)),
			want: "Restart Error/Error p1 counted",
		},
	})
}
