package recovery_test

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/trainjob/controller/pkg/trainjob"
)

// jobFails adds the condition with which the Job controller reports that it is failing a Job.
func jobFails(replicatedJob string, condition batchv1.JobConditionType, reason string, second int) option {
	return editJob(replicatedJob, func(job *batchv1.Job) {
		job.Status.Conditions = append(job.Status.Conditions,
			batchv1.JobCondition{Type: condition, Status: corev1.ConditionTrue, Reason: reason, LastTransitionTime: timeAt(second)})
	})
}

func TestJobDeadline(t *testing.T) {
	expires := jobFails("node", batchv1.JobFailureTarget, batchv1.JobReasonDeadlineExceeded, 100)
	launcherFails := func(second int) option {
		return jobFails("launcher", batchv1.JobFailureTarget, batchv1.JobReasonBackoffLimitExceeded, second)
	}

	for name, tc := range map[string]struct {
		opts []option
		want string
	}{
		"the deletion of the pods is seen first": {
			opts: with(handsOff, pod("p0", deleted(100)), pod("p1", deleted(100)), recorded(100), expires),
			want: "None Error/DeadlineExceeded",
		},
		"the pods fail as they stop": {
			opts: with(handsOff, expires, pod("p0", deleted(100), raised(101, 101)), pod("p1", deleted(100), lostPeer(102))),
			want: "None Error/DeadlineExceeded",
		},
		"the Job is gone": {
			opts: with(handsOff, pod("p0", deleted(100)), expires, recorded(100), removed("p0", "p1"), func(w *world) { w.jobs = nil }),
			want: "None Error/DeadlineExceeded",
		},
		"the launcher fails with its workers": {
			opts: with(handsOff, mpi, expires, pod("l", exited(1, 100)), launcherFails(100)),
			want: "None Error/DeadlineExceeded",
		},
		"the launcher had already failed": {
			opts: with(handsOff, mpi, pod("l", exited(1, 90)), launcherFails(90), expires),
			want: "None Error/Error l",
		},
		"with a backoffLimit, the pods explain the failure": {
			opts: with(pod("p0", deleted(100)), expires),
			want: "None Disruption/Deleted p0",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(tc.opts...)
			expect(t, "decision", tc.want, describe(w, w.decide(105)))
		})
	}

	t.Run("names the replicated job, and the time of the first condition", func(t *testing.T) {
		f := newWorld(handsOff, expires, jobFails("node", batchv1.JobFailed, batchv1.JobReasonDeadlineExceeded, 130)).decide(140).LastFailure
		expect(t, "time", timeAt(100), f.FailureTime)
		expect(t, "description",
			`Replicated job "node" exceeded the activeDeadlineSeconds of its Job template in the runtime`, trainjob.DescribeFailure(f))
	})
}
