package progress

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// slowWrite is longer than the progress server waits for a write, but the leader can still record a stall.
const slowWrite = 12 * time.Second

// startReplicas starts a leader and a standby behind a Service, and returns the addresses of their
// progress servers. Each of their status writes for which isSlow is true takes slowWrite.
func startReplicas(t *testing.T, e *harness.Env, isSlow func(path string) bool) (leader, standby string) {
	t.Helper()
	proxy := harness.NewAPIProxy(t, e.Config, func(next http.RoundTripper) http.RoundTripper {
		return harness.RoundTripperFunc(func(request *http.Request) (*http.Response, error) {
			if !strings.HasSuffix(request.URL.Path, "/status") || !isSlow(request.URL.Path) {
				return next.RoundTrip(request)
			}

			body, err := io.ReadAll(request.Body)
			time.Sleep(slowWrite)
			// The proxy does not cancel a write whose client has timed out, as the API server would. The
			// writes of reports are those with lastProgressTime.
			if err != nil || bytes.Contains(body, []byte(`"lastProgressTime"`)) {
				return nil, context.DeadlineExceeded
			}
			request.Body = io.NopCloser(bytes.NewReader(body))
			return next.RoundTrip(request)
		})
	})
	service, err := harness.NewService()
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, service.Close()) })

	start := func(flags ...string) (webhook, progress string) {
		webhook, err := harness.FreeAddress()
		harness.Must(t, err)
		progress, err = harness.FreeAddress()
		harness.Must(t, err)

		flags = append(flags, harness.LeaseNamespaceFlag, "--progress-server", "--progress-bind-address="+progress,
			"--progress-url=https://"+service.Address(), "--progress-interval=1s")
		replica, err := harness.LaunchController(e.Binary, proxy.Kubeconfig(t, e.ControllerKubeconfig()),
			filepath.Join(t.TempDir(), "controller.log"), append(flags, harness.WebhookFlags(webhook)...)...)
		harness.Must(t, err)
		t.Cleanup(func() { harness.Must(t, replica.Stop()) })
		harness.Must(t, replica.WaitForReady(t.Context()))
		return webhook, progress
	}

	// The first replica ignores this Lease, and the second waits for it.
	now := metav1.NowMicro()
	_, err = e.Core.CoordinationV1().Leases(harness.SystemNamespace).Create(t.Context(), &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Name: "trainjob-controller"},
		Spec:       coordinationv1.LeaseSpec{HolderIdentity: new("leader"), LeaseDurationSeconds: new(int32(3600)), RenewTime: &now},
	}, metav1.CreateOptions{})
	harness.Must(t, err)

	webhooks, err := harness.NewService()
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, webhooks.Close()) })
	harness.Must(t, e.RegisterWebhooks(t.Context(), webhooks.Address()))

	leaderWebhook, leader := start("--leader-elect=false")
	standbyWebhook, standby := start()
	webhooks.SetBackends(leaderWebhook, standbyWebhook)
	service.SetBackends(leader, standby)
	harness.Must(t, e.WaitForWebhooks(t.Context()))

	return leader, standby
}

// A report that either replica cannot write must protect its TrainJob, and no other.
func TestOverdueReportsWithTwoReplicas(t *testing.T) {
	t.Parallel()
	// The test needs running pods, which the control plane of the other tests does not have.
	e, err := harness.Start(context.Background(), cluster.FullStack())
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, e.Stop()) })

	var writesAreSlow atomic.Bool
	slowNamespace, otherNamespace := e.CreateNamespace(t), e.CreateNamespace(t)
	leader, standby := startReplicas(t, e, func(path string) bool {
		return writesAreSlow.Load() && strings.Contains(path, "/namespaces/"+slowNamespace+"/")
	})

	spec := harness.WithHeldPods(builders.PlainSpec())
	spec.RunPolicy = &trainer.RunPolicy{ProgressDeadlineSeconds: new(int32(30))}
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.ServiceAccountName = "default"
	e.NewRuntime(t, slowNamespace, spec)
	e.NewRuntime(t, otherNamespace, spec)

	waitForReport := func(namespace, name string) {
		t.Helper()
		now := metav1.Now().Rfc3339Copy()
		harness.Eventually(t, 2*harness.Timeout, func() string {
			if last := e.TrainJob(t, namespace, name).Status.LastProgressTime; last == nil || last.Before(&now) {
				return fmt.Sprintf("TrainJob %s has last reported at %v", name, last)
			}
			return ""
		})
	}
	startReporting := func(namespace, name, replica string) (stop func()) {
		e.NewTrainJob(t, namespace, name)
		e.WaitForState(t, namespace, name, trainer.TrainJobRunning, "", 2*harness.Timeout)
		reporter := e.NewReporter(t, &e.WaitForPods(t, namespace, name, 1)[0])
		reporter.URL = "https://" + replica + trainjob.ProgressPath(namespace, name)
		stop = reporter.Start(t, 2*time.Second)
		waitForReport(namespace, name)
		return stop
	}

	healthy := []string{"on-leader", "on-standby"}
	startReporting(slowNamespace, healthy[0], leader)
	startReporting(slowNamespace, healthy[1], standby)
	hang := startReporting(otherNamespace, "hung", standby)

	writesAreSlow.Store(true)
	hang()
	e.WaitForState(t, otherNamespace, "hung", trainer.TrainJobFailed, trainer.ReasonProgressDeadlineExceeded, 4*time.Minute)

	// By their status, the other TrainJobs have now been silent for as long.
	harness.Consistently(t, 2*slowWrite, func() string {
		for _, name := range healthy {
			status := e.TrainJob(t, slowNamespace, name).Status
			if status.State != trainer.TrainJobRunning || status.GetStall() != nil {
				return fmt.Sprintf("TrainJob %s is %s: %s", name, status.State, status.Message)
			}
			if age := time.Since(status.LastProgressTime.Time); age < 30*time.Second {
				return fmt.Sprintf("invalid test setup: a report of TrainJob %s was written %v ago", name, age)
			}
		}
		return ""
	})

	writesAreSlow.Store(false)
	for _, name := range healthy {
		waitForReport(slowNamespace, name)
	}
}
