package faults

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

var (
	deadlineJobCount = harness.ShortOrLong(25, 100)
	// failoverInterval is the time between failovers. The TrainJob deadlines are spread across all failovers.
	failoverInterval = harness.ShortOrLong(12*time.Second, 20*time.Second)
)

// failoverTest is the state of TestDeadlinesAcrossFailover.
type failoverTest struct {
	t         *testing.T
	namespace string
	start     cluster.AuditPosition
	logFile   string
	replicas  []*replica

	outages     []leaderGap
	staleWrites int // writes from old leaders that arrived late and were rejected
}

// leaderGap is a period without a leader.
type leaderGap struct {
	kind     string
	from, to time.Time
}

func TestDeadlinesAcrossFailover(t *testing.T) {
	failovers := harness.ShortOrLong(3, 21) // There are three kinds of failover.
	f := &failoverTest{t: t, namespace: env.Namespace(t), start: env.AuditPosition(t), logFile: filepath.Join(t.TempDir(), "replicas.log")}
	env.NewRuntime(t, f.namespace, builders.PlainSpec())
	for range 2 {
		f.replicas = append(f.replicas, startReplica(t, f.logFile))
	}
	jobs := f.createJobs(failoverInterval, time.Duration(failovers)*failoverInterval)
	kinds := []struct {
		name string
		fail func(leader *replica) (failed time.Time, takeoverTime time.Time)
	}{{"SIGKILL", f.kill}, {"paused and resumed", f.stop}, {"lease access revoked", f.revoke}}
	for i := range failovers {
		kind := kinds[i%len(kinds)]
		leader, standby := findLeader(t, f.replicas)
		failed, takeoverTime := kind.fail(leader)
		f.outages = append(f.outages, leaderGap{kind.name, failed, takeoverTime})
		t.Logf("failover %d, %s: %.1f s without a leader", i+1, kind.name, takeoverTime.Sub(failed).Seconds())
		if kind.name != "SIGKILL" {
			f.expectErrorExit(leader)
		}
		f.replicas = []*replica{standby, startReplica(t, f.logFile)}
	}
	f.waitForDeadlineFailures(jobs)
	f.verify(jobs)
}

// createJobs creates TrainJobs with deadlines spread evenly over the interval [first, first+over].
func (f *failoverTest) createJobs(first, over time.Duration) []*trainer.TrainJob {
	var jobs []*trainer.TrainJob
	for i := range deadlineJobCount {
		after := first + over*time.Duration(i)/time.Duration(deadlineJobCount)
		jobs = append(jobs, env.NewTrainJob(f.t, f.namespace, fmt.Sprintf("timer-%d", i), builders.Deadline(int64(after/time.Second))))
	}
	return jobs
}

func getDeadline(job *trainer.TrainJob) time.Time {
	return job.CreationTimestamp.Add(time.Duration(*job.Spec.ActiveDeadlineSeconds) * time.Second)
}

func (f *failoverTest) kill(leader *replica) (failed, takeoverTime time.Time) {
	position := env.AuditPosition(f.t)
	failed = time.Now()
	if err := leader.Kill(); err != nil {
		f.t.Fatal(err)
	}
	return failed, waitForNewLeader(f.t, leader, position)
}

// stop pauses the leader's outgoing requests and sends it SIGSTOP. It resumes the requests and the process once a new leader has
// completed all pending work.
func (f *failoverTest) stop(leader *replica) (failed, takeoverTime time.Time) {
	t := f.t
	name := func(key string) string { return fmt.Sprintf("%s-%d", key, len(f.outages)) }
	held := env.NewTrainJob(t, f.namespace, name("held"))
	env.WaitForJobSet(t, held, false)
	position := env.AuditPosition(t)
	failed = time.Now()
	leader.proxy.Pause()
	// Trigger three writes from the leader: creating a snapshot, patching a TrainJob's status and patching a JobSet.
	fresh := env.NewTrainJob(t, f.namespace, name("fresh"))
	waiting := env.NewTrainJob(t, f.namespace, name("waiting"), builders.Runtime(trainer.TrainingRuntimeKind, "missing"))
	env.PatchTrainJob(t, f.namespace, held.Name, harness.SuspendPatch)
	// Give the leader time to send the requests. The delay must be short enough that it does not lose the lease.
	<-time.After(3 * time.Second)
	if err := syscall.Kill(leader.Pid(), syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	takeoverTime = waitForNewLeader(t, leader, position)
	env.WaitForJobSet(t, fresh, false)
	env.WaitForJobSet(t, held, true)
	env.WaitForState(t, f.namespace, waiting.Name, trainer.TrainJobPending, trainer.ReasonWaitingForRuntime, time.Minute)
	// Wait for the new leader to enforce every deadline that expired during the outage.
	harness.Eventually(t, time.Minute, func() string {
		list, err := env.Trainer.TrainerV1alpha1().TrainJobs(f.namespace).List(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for i := range list.Items {
			j := &list.Items[i]
			if j.Spec.ActiveDeadlineSeconds != nil && getDeadline(j).Before(takeoverTime) && j.Status.State != trainer.TrainJobFailed {
				return "TrainJob " + j.Name + " has exceeded its deadline but has not failed"
			}
		}
		return ""
	})
	leader.proxy.Resume()
	harness.Eventually(t, harness.Timeout, func() string {
		if len(f.listStaleWrites(leader, position, takeoverTime)) == 0 {
			return "none of the delayed writes has arrived"
		}
		return ""
	})
	if err := syscall.Kill(leader.Pid(), syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	f.waitForExit(leader)
	for _, e := range f.listStaleWrites(leader, position, takeoverTime) {
		// Deleting an object that the new leader already deleted returns NotFound.
		if e.Code != http.StatusConflict && !(e.Verb == "delete" && e.Code == http.StatusNotFound) {
			t.Errorf("write from the old leader %s after the failover (%s %s/%s %s): got status code %d, want %d",
				e.Received.Sub(takeoverTime), e.Verb, e.Resource, e.Subresource, e.Name, e.Code, http.StatusConflict)
		}
		f.staleWrites++
	}
	return failed, takeoverTime
}

// listStaleWrites returns the writes from an old leader that arrived after the failover, excluding lease renewals
// and events.
func (f *failoverTest) listStaleWrites(leader *replica, position cluster.AuditPosition, takeoverTime time.Time) []cluster.AuditEvent {
	f.t.Helper()
	return env.Audit(f.t, position, cluster.AuditFilter{User: harness.ControllerUser, Writes: true, Match: func(e cluster.AuditEvent) bool {
		return e.Credential == leader.credential && e.Received.After(takeoverTime) && e.Resource != "events" && e.Resource != "leases"
	}})
}

// revoke denies all replicas access to the lease. No replica can acquire the lease until access is restored, so checking
// that the old leader exits before a new one is elected would always pass. Instead, revoke checks that the old leader
// stops before its lease expires, which is when a healthy replica would become the leader.
func (f *failoverTest) revoke(leader *replica) (failed, takeoverTime time.Time) {
	t := f.t
	restore := revokeLeaseAccess(t)
	f.waitForExit(leader)
	failed = time.Now() // the leader was active until now
	lease := leaseDuration(t)
	renewed := lastRequestTime(env.Audit(t, f.start, cluster.AuditFilter{User: harness.ControllerUser, Resource: "leases", Writes: true,
		Match: func(e cluster.AuditEvent) bool { return e.Credential == leader.credential && e.Code < 300 }}))
	wrote := lastRequestTime(env.Audit(t, f.start, cluster.AuditFilter{User: harness.ControllerUser, Writes: true,
		Match: func(e cluster.AuditEvent) bool {
			return e.Credential == leader.credential && e.Resource != "events" && e.Resource != "leases"
		}}))
	if renewed.IsZero() || wrote.IsZero() {
		t.Fatalf("expected the leader to renew its lease and write an object, got last renewal at %v and last write at %v", renewed, wrote)
	}
	t.Logf("time since the last lease renewal: last write %.1f s, exit %.1f s",
		wrote.Sub(renewed).Seconds(), failed.Sub(renewed).Seconds())
	if past := wrote.Sub(renewed); past >= lease {
		t.Errorf("the last write occurred %s after the last lease renewal, want less than the lease duration (%s)", past, lease)
	}
	position := env.AuditPosition(t)
	restore()
	return failed, waitForNewLeader(t, leader, position)
}

// lastRequestTime returns the time of the latest request.
func lastRequestTime(events []cluster.AuditEvent) (last time.Time) {
	for _, e := range events {
		if e.Received.After(last) {
			last = e.Received
		}
	}
	return last
}

func (f *failoverTest) waitForExit(leader *replica) {
	f.t.Helper()
	select {
	case <-leader.Exited():
	case <-time.After(time.Minute):
		f.t.Fatal("the leader did not exit after losing its lease")
	}
}

// expectErrorExit checks that a replica exited with a nonzero code after losing its lease.
func (f *failoverTest) expectErrorExit(leader *replica) {
	f.t.Helper()
	if err := leader.Stop(); err == nil {
		f.t.Error("the leader exited with code 0 after losing its lease, want nonzero")
	}
}

// waitForDeadlineFailures waits until every TrainJob with a deadline has failed.
func (f *failoverTest) waitForDeadlineFailures(jobs []*trainer.TrainJob) {
	last := getDeadline(jobs[len(jobs)-1])
	harness.Eventually(f.t, max(0, time.Until(last))+2*time.Minute, func() string {
		list, err := env.Trainer.TrainerV1alpha1().TrainJobs(f.namespace).List(f.t.Context(), metav1.ListOptions{})
		if err != nil {
			f.t.Fatal(err)
		}
		for _, job := range list.Items {
			if job.Spec.ActiveDeadlineSeconds != nil && job.Status.State != trainer.TrainJobFailed {
				return "TrainJob " + job.Name + " has not failed"
			}
		}
		return ""
	})
}

// verify measures the delay between each deadline and the status write that marks the TrainJob as Failed. It also checks that no
// object was created twice.
func (f *failoverTest) verify(jobs []*trainer.TrainJob) {
	t := f.t
	writes := env.Audit(t, f.start, cluster.AuditFilter{User: harness.ControllerUser, Writes: true, Namespace: f.namespace,
		Match: func(e cluster.AuditEvent) bool { return e.Code < 300 && e.Resource != "events" }})
	var late []time.Duration
	during := 0
	for _, job := range jobs {
		at := slices.IndexFunc(writes, func(e cluster.AuditEvent) bool {
			return e.Resource == "trainjobs" && e.Subresource == "status" && e.Name == job.Name && !e.Received.Before(getDeadline(job))
		})
		if at < 0 {
			t.Errorf("found no status write that marks TrainJob %s as Failed", job.Name)
			continue
		}
		late = append(late, writes[at].Received.Sub(getDeadline(job)))
		if slices.ContainsFunc(f.outages, func(o leaderGap) bool { return getDeadline(job).After(o.from) && getDeadline(job).Before(o.to) }) {
			during++
		}
	}
	creates := map[string]int{}
	for _, e := range writes {
		if e.Verb == "create" {
			creates[e.Resource+" "+e.Name]++
		}
	}
	for key, times := range creates {
		if times > 1 {
			t.Errorf("%s was created %d times, want 1", key, times)
		}
	}
	stopped := slices.ContainsFunc(f.outages, func(o leaderGap) bool { return o.kind == "paused and resumed" })
	if stopped && f.staleWrites == 0 {
		t.Error("expected at least one write to be in flight when the leader was paused")
	}
	if during == 0 {
		t.Error("expected at least one deadline to expire during an outage")
	}
	harness.ExpectNoCrashes(t, f.logFile)
	slices.Sort(late)
	longest := slices.MaxFunc(f.outages, func(a, b leaderGap) int { return int(a.to.Sub(a.from) - b.to.Sub(b.from)) })
	t.Logf("%d failovers, longest %.1f s (%s); %d deadlines, %d during an outage; "+
		"max delay %.1f s, median delay %.1f s; %d stale writes rejected",
		len(f.outages), longest.to.Sub(longest.from).Seconds(), longest.kind, len(late), during,
		late[len(late)-1].Seconds(), late[len(late)/2].Seconds(), f.staleWrites)
}
