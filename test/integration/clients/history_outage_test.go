package clients

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// expectSpansAddUp checks that the timeline of a finished or deleted TrainJob agrees with its summary.
func expectSpansAddUp(t *testing.T, r *history.Record) {
	t.Helper()
	queue, run := r.Timeline(time.Now()).TrainJob.Durations()
	if r.QueueSeconds != int64(queue.Seconds()) || r.RunSeconds != int64(run.Seconds()) {
		t.Errorf("the spans add up to %v queued and %v running, but the summary is %+v", queue, run, r.Summary)
	}
}

func hasRunningPods(r *history.Record) string {
	isRunning := func(pod corev1.Pod) bool { return pod.Status.Phase == corev1.PodRunning }
	if r.State != trainer.TrainJobRunning || len(r.Pods) != 2 || !isRunning(r.Pods[0]) || !isRunning(r.Pods[1]) {
		return fmt.Sprintf("got state %s and %d pods, want two running pods", r.State, len(r.Pods))
	}
	return ""
}

func TestHistoryOfAFinalFailure(t *testing.T) {
	t.Parallel()
	server := startHistoryServer(t, t.TempDir())
	namespace := env.Namespace(t)
	user := viewerToken(t, namespace)
	env.NewRuntime(t, namespace, harness.WithHeldPods(harness.WithBackoffLimit(builders.TorchSpec(), 0)))
	env.NewTrainJob(t, namespace, "a")
	server.waitForRecord(t, user, namespace, "a", hasRunningPods)

	// One pod crashes, and the other takes a few seconds to stop.
	pods := env.WaitForPods(t, namespace, "a", 2)
	annotate := func(annotations string) {
		patch := []byte(`{"metadata": {"annotations": {` + annotations + `}}}`)
		_, err := env.Core.CoreV1().Pods(namespace).Patch(t.Context(), pods[0].Name, types.MergePatchType, patch, metav1.PatchOptions{})
		harness.Must(t, err)
	}
	annotate(fmt.Sprintf(`%q: %q, %q: "1h"`, cluster.HoldAnnotation, cluster.HoldTerminating, cluster.RunForAnnotation))
	env.ExitPod(t, pods[1], 7)
	server.waitForRecord(t, user, namespace, "a", func(r *history.Record) string {
		if r.State != trainer.TrainJobPending || time.Since(r.TrainJob.Status.LastTransitionTime.Time) < 3*time.Second {
			return fmt.Sprintf("got state %s, want Pending for three seconds", r.State)
		}
		return ""
	})
	annotate(fmt.Sprintf("%q: null", cluster.HoldAnnotation))

	r := server.waitForRecord(t, user, namespace, "a", func(r *history.Record) string { return findMissing(string(r.State), "Failed") })
	expectSpansAddUp(t, r)
	spans := r.Timeline(time.Now()).TrainJob.Spans
	if slices.ContainsFunc(spans, func(s timeline.Span) bool {
		return s.Phase == timeline.PhaseRestarting || s.Phase == timeline.PhaseUnobserved
	}) || r.Restarts > 0 {
		t.Errorf("got %d restarts and spans %+v, want no restart and no gap", r.Restarts, spans)
	}
}

func TestHistoryOutage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	server := startHistoryServer(t, dir)
	namespace := env.Namespace(t)
	user := viewerToken(t, namespace)
	env.NewRuntime(t, namespace, harness.WithHeldPods(harness.WithBackoffLimit(builders.TorchSpec(), 1)))
	noRetries := func(job *trainer.TrainJob) { job.Spec.BackoffLimit = new(int32(0)) }

	env.NewTrainJob(t, namespace, "suspended")
	env.NewTrainJob(t, namespace, "restarted")
	env.NewTrainJob(t, namespace, "completed", builders.TTL(0))
	env.NewTrainJob(t, namespace, "failed", builders.TTL(0), noRetries)
	env.NewTrainJob(t, namespace, "deleted")
	for _, name := range []string{"suspended", "restarted", "completed", "failed", "deleted"} {
		server.waitForRecord(t, user, namespace, name, hasRunningPods)
	}
	server.stop(t)

	env.PatchTrainJob(t, namespace, "suspended", `{"spec": {"suspend": true}}`)
	env.ExitPod(t, env.WaitForPods(t, namespace, "restarted", 2)[0], 7)
	env.ExitPod(t, env.WaitForPods(t, namespace, "failed", 2)[0], 7)
	env.ReleasePods(t, namespace, "completed", "node")
	env.DeleteTrainJob(t, namespace, "deleted")
	env.NewTrainJob(t, namespace, "unseen", builders.TTL(0))
	env.WaitForAttempt(t, namespace, "unseen", 1)
	env.ReleasePods(t, namespace, "unseen", "node")

	env.WaitForAttempt(t, namespace, "restarted", 2)
	env.WaitForDeleted(t, namespace, "deleted")
	for _, name := range []string{"completed", "failed", "unseen"} {
		env.WaitForEvent(t, namespace, name, trainjob.EventTTLExpired)
		env.WaitForDeleted(t, namespace, name)
	}
	harness.Eventually(t, harness.Timeout, func() string {
		if n := len(env.ListPods(t, namespace, "suspended", "node")) + len(env.ListPods(t, namespace, "restarted", "node")); n != 2 {
			return fmt.Sprintf("got %d pods, want only the two of the second attempt", n)
		}
		return ""
	})
	server = startHistoryServer(t, dir)

	for name, wantRunning := range map[string]int{"suspended": 0, "restarted": 2} {
		r := server.waitForRecord(t, user, namespace, name, func(r *history.Record) string {
			phases := map[corev1.PodPhase]int{}
			for _, pod := range r.Objects(time.Now()).Pods {
				phases[pod.Status.Phase]++
			}
			if phases[inspect.PodDeleted] != 2 || phases[corev1.PodRunning] != wantRunning {
				return fmt.Sprintf("TrainJob %s has pods %v, want 2 deleted and %d running", name, phases, wantRunning)
			}
			return ""
		})

		// The simulated nodes have no GPUs.
		r.TrainJob.Status.Resources.GPUsPerNode = 1
		r.AdvanceTo(time.Now().Add(100 * time.Hour))
		if extra := r.GPUHours - 100*float64(wantRunning); extra < 0 || extra > 1 || !r.GPUHoursUncertain {
			t.Errorf("TrainJob %s has %v GPU-hours after 100 hours (uncertain: %t), want a marked value for %d running pods",
				name, r.GPUHours, r.GPUHoursUncertain, wantRunning)
		}
	}

	for name, want := range map[string]string{
		"completed": "Complete, Unknown", "failed": "Failed, Unknown", "unseen": "Complete, Unknown", "deleted": "Unknown, Unknown",
	} {
		r := server.waitForRecord(t, user, namespace, name, func(r *history.Record) string {
			return findMissing(fmt.Sprintf("%s: %s, %s, uncertain: %t", name, r.State, r.DeletionReason, r.Uncertain), want+", uncertain: true")
		})
		expectSpansAddUp(t, r)
		if name == "failed" && !strings.Contains(r.Message, "Exit code 7") {
			t.Errorf("got the message %q, want the cause in the final event", r.Message)
		}
		if spans := r.Timeline(time.Now()).TrainJob.Spans; len(spans) == 0 && name != "deleted" && r.Finished.After(r.Created) {
			t.Errorf("TrainJob %s has no timeline", name)
		}

		_, page, err := server.get(t.Context(), user, "/jobs/"+string(r.UID))
		harness.Must(t, err)
		expectContains(t, string(page), "~ marks a value")
	}

	printed := startPlugin(namespace, "history", "completed", "--token", user,
		"--history-url", "https://"+server.address, "--history-ca-file", filepath.Join(dir, "tls.crt")).wait(t)
	expectContains(t, printed, "Complete", "~ marks a value")
}

// After scaling up and down again, a TrainJob has the same pods and totals as if nothing had happened.
func TestHistoryOfScalingDuringAnOutage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	server := startHistoryServer(t, dir)
	namespace := env.Namespace(t)
	user := viewerToken(t, namespace)
	spec := harness.WithHeldPods(builders.TorchSpec())
	spec.MLPolicy.Torch.ElasticPolicy = &trainer.ElasticPolicy{MinNodes: 2, MaxNodes: 8}
	env.NewRuntime(t, namespace, spec)
	env.NewTrainJob(t, namespace, "a", builders.Trainer(trainer.Trainer{NumNodes: new(int32(2))}))
	isMarked := func(r *history.Record) bool {
		r.TrainJob.Status.Resources.GPUsPerNode = 1 // The simulated nodes have no GPUs.
		r.AdvanceTo(time.Now())
		return r.GPUHoursUncertain
	}

	server.waitForRecord(t, user, namespace, "a", func(r *history.Record) string {
		if isMarked(r) {
			return fmt.Sprintf("got marked GPU-hours before the outage, with gaps %v", r.Gaps)
		}
		return hasRunningPods(r)
	})
	server.stop(t)

	for _, n := range []int{8, 2} {
		env.PatchTrainJob(t, namespace, "a", fmt.Sprintf(`{"spec": {"trainer": {"numNodes": %d}}}`, n))
		harness.Eventually(t, harness.Timeout, func() string {
			pods := env.ListPods(t, namespace, "a", "node")
			isRunning := !slices.ContainsFunc(pods, func(pod corev1.Pod) bool { return pod.Status.Phase != corev1.PodRunning })
			if len(pods) != n || !isRunning {
				return fmt.Sprintf("got %d pods (all running: %t), want %d running pods", len(pods), isRunning, n)
			}
			return ""
		})
		time.Sleep(time.Second) // Gaps have whole seconds.
	}

	server = startHistoryServer(t, dir)
	r := server.waitForRecord(t, user, namespace, "a", func(r *history.Record) string {
		if len(r.Gaps) == 0 {
			return "the record has no gap"
		}
		return hasRunningPods(r)
	})
	if !isMarked(r) || r.Uncertain {
		t.Errorf("got %+v (GPU-hours marked: %t), want marked GPU-hours and exact times", r.Summary, r.GPUHoursUncertain)
	}
}

func TestHistoryLosesTheAPIServer(t *testing.T) {
	t.Parallel()
	// Authentication keeps working, so that the pages can be read.
	var isBroken atomic.Bool
	proxy := harness.NewAPIProxy(t, env.Config, func(next http.RoundTripper) http.RoundTripper {
		return harness.RoundTripperFunc(func(request *http.Request) (*http.Response, error) {
			if isBroken.Load() && request.URL.Query().Has("resourceVersion") {
				return nil, errors.New("broken connection")
			}
			return next.RoundTrip(request)
		})
	})
	server := startHistoryServerBehind(t, proxy, t.TempDir())
	server.expectsErrors = true
	namespace := env.Namespace(t)
	user := viewerToken(t, namespace)
	env.NewRuntime(t, namespace, harness.WithHeldPods(harness.WithBackoffLimit(builders.TorchSpec(), 0)))
	job := env.NewTrainJob(t, namespace, "a")
	env.NewTrainJob(t, namespace, "deleted")
	server.waitForRecord(t, user, namespace, "deleted", hasRunningPods)
	server.waitForRecord(t, user, namespace, "a", func(r *history.Record) string {
		if r.RunSeconds < 4 || len(r.Gaps) > 0 {
			return fmt.Sprintf("got a run time of %d seconds and gaps %v, want 4 seconds without a gap", r.RunSeconds, r.Gaps)
		}
		return hasRunningPods(r)
	})

	isBroken.Store(true)
	proxy.CloseConnections()
	broken := time.Now()
	env.DeleteTrainJob(t, namespace, "deleted")
	env.ExitPod(t, env.WaitForPods(t, namespace, "a", 2)[0], 7)
	r := server.waitForRecord(t, user, namespace, "a", func(r *history.Record) string {
		if r.StaleSince.IsZero() {
			return fmt.Sprintf("got %+v, want a stale record", r.Summary)
		}
		return ""
	})
	if r.StaleSince.Sub(broken).Abs() > 5*time.Second || !r.Uncertain || r.RunSeconds > r.StaleSince.Unix()-r.Created.Unix() {
		t.Errorf("got %+v, want a marked run time that ends at %v", r.Summary, broken)
	}
	for _, path := range []string{"/", "/jobs/" + string(job.UID)} {
		_, page, err := server.get(t.Context(), user, path)
		harness.Must(t, err)
		expectContains(t, string(page), "This page is out of date", r.StaleSince.UTC().Format(time.RFC3339))
	}

	isBroken.Store(false)
	r = server.waitForRecord(t, user, namespace, "a", func(r *history.Record) string {
		return findMissing(fmt.Sprintf("%s with %d gap", r.State, len(r.Gaps)), "Failed with 1 gap")
	})
	if r.Uncertain || r.Gaps[0].Start.Sub(broken).Abs() > 5*time.Second {
		t.Errorf("got %+v with gaps %v, want the exact times from the status, and a gap from %v", r.Summary, r.Gaps, broken)
	}

	r = server.waitForRecord(t, user, namespace, "deleted", func(r *history.Record) string {
		return findMissing(fmt.Sprintf("deleted: %t", !r.Deleted.IsZero()), "deleted: true")
	})
	if !r.Uncertain || r.RunSeconds > r.Gaps[0].Start.Unix()-r.Created.Unix() {
		t.Errorf("got %+v with gaps %v, want a marked run time that ends at the gap", r.Summary, r.Gaps)
	}
}
