package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/progress"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

const (
	progressDeadline = 30 * time.Second
	// reportInterval is how often a TrainJob reports progress, and how often the controller writes it to the status.
	reportInterval = 5 * time.Second
	// outageLength is long enough that the controller would normally stop a TrainJob for missing progress reports.
	outageLength = progressDeadline + reportInterval + progress.MaxWriteDelay + 5*time.Second
	stallTimeout = 4 * time.Minute
)

// stallTest holds the state of TestNoFalsePositives.
type stallTest struct {
	t         *testing.T
	env       *harness.Env
	rng       *rand.Rand
	namespace string
	// service forwards requests to the progress server, which listens on address.
	service *harness.Service
	address string
	// hung holds the names of the TrainJobs that have stopped reporting.
	hung map[string]bool

	controllerKills int
	readyKills      int
	apiServerKills  int
}

// The controller must stop hung TrainJobs, but never a healthy TrainJob whose progress reports were lost.
//
// Each round stops progress reports from some TrainJobs, kills processes in quick succession, and then causes an outage that
// is longer than the deadline. The controller then runs without faults until it has stopped the hung TrainJobs.
func TestNoFalsePositives(t *testing.T) {
	harness.SkipUnlessLong(t)
	type round struct {
		name   string
		hangs  int
		kills  int
		outage func(*stallTest)
	}
	const healthy = 200
	rounds := []round{
		{name: "progress server unreachable", hangs: 4, kills: 166, outage: (*stallTest).disconnectProgressServer},
		{name: "API server down", hangs: 3, kills: 166, outage: func(r *stallTest) { r.killAPIServer(outageLength) }},
		{name: "controller down", hangs: 3, kills: 166, outage: func(r *stallTest) { r.killController(outageLength) }},
	}

	// The test needs running pods, which the control plane of the other tests does not have.
	fullStack, err := harness.Start(context.Background(), cluster.FullStack())
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, fullStack.Stop()) })

	r := &stallTest{t: t, env: fullStack, rng: harness.NewRand(t), hung: map[string]bool{}}
	total := healthy
	for _, round := range rounds {
		total += round.hangs
	}
	r.startController()
	stopReporting := r.startJobs(total)

	for _, round := range rounds {
		for range round.hangs {
			name := fmt.Sprintf("a-%d", len(r.hung))
			stopReporting[name]()
			r.hung[name] = true
		}
		began := time.Now()
		r.killRepeatedly(round.kills)
		t.Logf("%d process restarts took %v", round.kills, time.Since(began).Round(time.Second))
		r.waitForReports()

		round.outage(r)
		ended := time.Now()
		r.waitFor(func(job *trainer.TrainJob) bool {
			return !r.hung[job.Name] || job.Status.State == trainer.TrainJobFailed
		})
		t.Logf("Outage %q lasted %v; all %d hung TrainJobs failed within %v after it ended",
			round.name, outageLength, len(r.hung), time.Since(ended).Round(time.Second))
	}
	r.waitForReports()
	t.Logf("None of %d healthy TrainJobs stalled during %d controller restarts (%d while ready) and %d API server restarts",
		healthy, r.controllerKills, r.readyKills, r.apiServerKills)
}

func (r *stallTest) startController() {
	t := r.t
	webhook, err := harness.FreeAddress()
	harness.Must(t, err)
	r.address, err = harness.FreeAddress()
	harness.Must(t, err)
	r.service, err = harness.NewService()
	harness.Must(t, err)
	r.service.SetBackends(r.address)
	harness.Must(t, r.env.RegisterWebhooks(t.Context(), webhook))
	r.env.Flags = append(harness.WebhookFlags(webhook), "--leader-elect=false", harness.LeaseNamespaceFlag,
		"--progress-server", "--progress-bind-address="+r.address,
		"--progress-url=https://"+r.service.Address(), "--progress-interval="+reportInterval.String())
	harness.Must(t, r.env.StartController(t.Context()))
	t.Cleanup(func() {
		harness.ExpectNoCrashes(t, r.env.LogFile())
		harness.Must(t, r.service.Close())
	})
	harness.Must(t, r.env.WaitForWebhooks(t.Context()))
}

// startJobs starts n TrainJobs that report progress. It returns functions that stop the reporting, keyed by TrainJob name.
func (r *stallTest) startJobs(n int) map[string]func() {
	t := r.t
	r.namespace = r.env.Namespace(t)
	// The runtime has no backoffLimit, so a TrainJob that exceeds the progress deadline fails.
	spec := harness.WithHeldPods(builders.PlainSpec())
	spec.RunPolicy = &trainer.RunPolicy{ProgressDeadlineSeconds: new(int32(progressDeadline.Seconds()))}
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.ServiceAccountName = "default"
	r.env.NewRuntime(t, r.namespace, spec)
	jobs := r.env.NewTrainJobs(t, r.namespace, n)
	for _, job := range jobs {
		r.env.WaitForState(t, r.namespace, job.Name, trainer.TrainJobRunning, "", stallTimeout)
	}
	stop := map[string]func(){}
	for _, job := range jobs {
		pod := r.env.WaitForPods(t, r.namespace, job.Name, 1)[0]
		stop[job.Name] = r.env.NewReporter(t, &pod).Start(t, reportInterval)
	}
	r.waitForReports()
	return stop
}

// waitFor waits until all TrainJobs satisfy a condition. It fails the test if a healthy TrainJob has
// ever been reported as stalled, or if a hung TrainJob has failed for another reason.
func (r *stallTest) waitFor(condition func(*trainer.TrainJob) bool) {
	r.t.Helper()
	for began := time.Now(); ; time.Sleep(2 * time.Second) { // Listing all TrainJobs is expensive, so poll infrequently.
		list, err := r.env.Trainer.TrainerV1alpha1().TrainJobs(r.namespace).List(r.t.Context(), metav1.ListOptions{})
		harness.Must(r.t, err)
		var waiting, wrong []string
		for _, job := range list.Items {
			s := &job.Status
			switch {
			case !r.hung[job.Name] && (s.State != trainer.TrainJobRunning || s.GetStall() != nil || s.TimeSpent.StalledSeconds > 0 || s.LastFailure != nil),
				s.State == trainer.TrainJobFailed &&
					(!harness.HasReason(s, trainer.ReasonProgressDeadlineExceeded) || s.LastFailure.Reason != string(trainer.StallNoProgress)):
				wrong = append(wrong, fmt.Sprintf("%s: state %s, reason %s, message %q, stall %+v, timeSpent %+v",
					job.Name, s.State, s.Reason, s.Message, s.GetStall(), s.TimeSpent))
			case !condition(&job):
				waiting = append(waiting, job.Name)
			}
		}
		switch {
		case len(wrong) > 0:
			r.t.Fatalf("unexpected status for %d TrainJobs, including: %s", len(wrong), wrong[0])
		case len(waiting) == 0:
			return
		case time.Since(began) > stallTimeout:
			r.t.Fatalf("timed out after %v waiting for TrainJobs %v", stallTimeout, waiting)
		}
	}
}

// waitForReports waits until the controller has recorded a new report from each healthy TrainJob.
func (r *stallTest) waitForReports() {
	r.t.Helper()
	now := metav1.Now().Rfc3339Copy()
	r.waitFor(func(job *trainer.TrainJob) bool {
		return r.hung[job.Name] || (job.Status.LastProgressTime != nil && !job.Status.LastProgressTime.Before(&now))
	})
}

// killRepeatedly kills the controller in a loop. Every 25th iteration kills the API server instead. One in five controller
// processes runs until it is ready; the others are killed during startup, as in a crash loop.
func (r *stallTest) killRepeatedly(kills int) {
	for i := range kills {
		if i%25 == 1 {
			r.killAPIServer(0)
			continue
		}
		if i%5 == 0 {
			harness.Must(r.t, r.env.Controller.WaitForReady(r.t.Context()))
			r.readyKills++
		}
		time.Sleep(time.Duration(r.rng.Int64N(int64(400 * time.Millisecond))))
		r.killController(0)
	}
	harness.Must(r.t, r.env.Controller.WaitForReady(r.t.Context()))
}

// killController kills the controller and restarts it after downtime.
func (r *stallTest) killController(downtime time.Duration) {
	harness.Must(r.t, r.env.KillController())
	r.controllerKills++
	time.Sleep(downtime)
	var err error
	r.env.Controller, err = harness.LaunchController(r.env.Binary, r.env.ControllerKubeconfig(), r.env.LogFile(), r.env.Flags...)
	harness.Must(r.t, err)
}

// killAPIServer kills the API server and restarts it after downtime.
func (r *stallTest) killAPIServer(downtime time.Duration) {
	harness.Must(r.t, r.env.Cluster.StopComponent(cluster.APIServer))
	r.apiServerKills++
	time.Sleep(downtime)
	harness.Must(r.t, r.env.Cluster.StartComponent(r.t.Context(), cluster.APIServer))
}

// disconnectProgressServer makes the progress server unreachable while the controller keeps running.
func (r *stallTest) disconnectProgressServer() {
	r.service.SetBackends()
	r.service.CloseConnections()
	time.Sleep(outageLength)
	r.service.SetBackends(r.address)
}
