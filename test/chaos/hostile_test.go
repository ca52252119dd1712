package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/harness"
)

// throw creates inputs, and returns how many of the jobs the API server took that no TTL can
// delete meanwhile. Now and then it calls between.
func throw(t *testing.T, s spoiler, namespace string, n int, between func()) (taken int) {
	t.Helper()
	config := env.Cluster.RESTConfig()
	config.WarningHandler = rest.NoWarnings{}
	client, specs := dynamic.NewForConfigOrDie(config), shipped(t)
	for i := range n {
		in := s.input(t, specs, i)
		_, err := client.Resource(in.resource).Namespace(namespace).Create(t.Context(), in.runtime, metav1.CreateOptions{})
		answered(t, err)
		job, err := client.Resource(trainJobs).Namespace(namespace).Create(t.Context(), in.job, metav1.CreateOptions{})
		if answered(t, err); err == nil {
			if ttl, set, _ := unstructured.NestedInt64(job.Object, "spec", "ttlSecondsAfterFinished"); !set || ttl > 1 {
				taken++
			}
		}
		if i%49 == 19 {
			between()
		}
	}
	return taken
}

// answered checks that a request was granted, or refused for what is in it and not because
// something broke.
func answered(t *testing.T, err error) {
	t.Helper()
	if err == nil || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err) || apierrors.IsForbidden(err) || apierrors.IsRequestEntityTooLargeError(err) {
		return
	}
	t.Errorf("neither taken nor refused: %v", err)
}

// untrue says what is wrong with the status of a job, "" if nothing.
func untrue(job *trainer.TrainJob, hasJobSet bool) string {
	status := job.Status
	switch {
	case job.Spec.ManagedBy != nil && *job.Spec.ManagedBy != trainer.ManagedByTrainJobController:
		if status.State != "" {
			return "it has another manager and got a state"
		}
		return ""
	case status.State == "" || status.Reason == "" || status.Message == "":
		return fmt.Sprintf("state %q, reason %q, message %q", status.State, status.Reason, status.Message)
	case harness.Broken(job) != "":
		return harness.Broken(job)
	case status.Reason == trainer.ReasonSnapshotInvalid:
		return "the controller cannot read the snapshot that it wrote: " + status.Message
	case status.Reason == trainer.ReasonExternalRuntime && status.RuntimeSnapshot == nil:
		return "it is left to its builder without a snapshot"
	case !hasJobSet && (status.Reason == trainer.ReasonWaitingForPods || status.Reason == trainer.ReasonPodsReady):
		return "it waits for pods without a JobSet: " + status.Message
	case hasJobSet && (status.Reason == trainer.ReasonCreationFailed || status.Reason == trainer.ReasonRuntimeInvalid):
		return "it has a JobSet, and " + status.Reason
	}
	return ""
}

// awaitTruth waits until each job says what has become of it, and counts the reasons.
func awaitTruth(t *testing.T, namespace string, taken int) map[string]int {
	t.Helper()
	var reasons map[string]int
	eventually(t, func() string {
		reasons = map[string]int{}
		jobs, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).List(t.Context(), metav1.ListOptions{})
		if err != nil {
			return err.Error()
		}
		sets, err := env.JobSet.JobsetV1alpha2().JobSets(namespace).List(t.Context(), metav1.ListOptions{})
		if err != nil {
			return err.Error()
		}
		built := map[string]bool{}
		for _, js := range sets.Items {
			built[js.Name] = true
		}
		for i := range jobs.Items {
			job := &jobs.Items[i]
			if wrong := untrue(job, built[job.Name]); wrong != "" {
				return job.Name + ": " + wrong
			}
			reasons[string(job.Status.State)+"/"+job.Status.Reason]++
		}
		if len(jobs.Items) < taken {
			return fmt.Sprintf("%d jobs, want %d", len(jobs.Items), taken)
		}
		return ""
	})
	return reasons
}

// wantCalm waits for a second in which the controller has next to nothing to do, which never
// comes if it spins on a job, with calls or without. What was refused is tried again, ever
// more seldom.
func wantCalm(t *testing.T, jobs int) {
	t.Helper()
	work := func() float64 {
		sum := scrape(t, env.Controller)
		return sum("workqueue_adds_total") + sum("rest_client_requests_total")
	}
	eventually(t, func() string {
		before := work()
		time.Sleep(time.Second)
		if n := int(work() - before); n > jobs/5+4 {
			return fmt.Sprintf("%d syncs and calls in a second for %d jobs that have come to rest", n, jobs)
		}
		return ""
	})
}

// Thousands of jobs and runtimes that nobody should write: each gets a true status or a
// clear refusal, nothing crashes or spins, and a good job among them runs.
func TestHostileJobsHarmNobody(t *testing.T) {
	for stream, mode := range []string{"without webhooks", "with webhooks"} {
		t.Run(mode, func(t *testing.T) {
			s := spoiler{rand.New(rand.NewPCG(random(t).Uint64(), uint64(stream)))}
			if mode == "with webhooks" {
				startController(t, withWebhooks(t)...)
				must(t, env.AwaitWebhooks(t.Context()))
			} else {
				startController(t)
			}
			throwAndLook(t, s, size(1, 10), size(25, 250))
		})
	}
}

func throwAndLook(t *testing.T, s spoiler, batches, n int) {
	good, reasons := newProbe(t), map[string]int{}
	var alone, among latencies
	thrown := 0
	for ; thrown < batches*n && (thrown == 0 || !timeIsShort(t)); thrown += n {
		namespace := newNamespace(t)
		taken := throw(t, s, namespace, n, func() { among = append(among, good.start(t)) })
		if taken < n/20 || taken == n {
			t.Errorf("%d of %d were taken: the generator is too wild or too tame", taken, n)
		}
		for reason, jobs := range awaitTruth(t, namespace, taken) {
			reasons[reason] += jobs
		}
		wantCalm(t, taken)
		empty(t, namespace)
		awaitNone(jobSets)(t, namespace)
		for len(alone) < len(among) {
			alone = append(alone, good.start(t))
		}
	}
	t.Logf("of %d jobs on as many runtimes %d were taken: %v", thrown, total(reasons), reasons)
	t.Logf("a good job gets its JobSet alone: %v; among them: %v", alone, among)
}

// One object that Go's types cannot read would break the list and the watch of its kind, for
// all namespaces. So the schema has to refuse it, with or without webhooks.
func TestNothingIsStoredThatCannotBeRead(t *testing.T) {
	const pod = `template: {spec: {replicatedJobs: [{name: node, template: {spec: {template: {spec: {containers: [{name: node, %s}]}}}}}]}}`
	quantities := []string{`"1e3"`, `"1e1.5"`, `"1e.5"`, `"1e99999999999999999999"`, `"1e-999999999"`, `"` + strings.Repeat("9", 1000) + `"`, `{}`, `true`}
	moments := []string{`"2026-01-01T00:00:00.5+01:00"`, `"2026-01-01t00:00:00z"`, `"2026-01-01T00:00:00+99:99"`, `"2026-01-01T00:00:00x5Z"`, `"2026-01-01T00:00:00ZT"`, `[]`, `[1]`}
	for _, field := range []struct {
		of         schema.GroupVersionResource
		kind, spec string
		// values, of which only the first is good.
		values []string
	}{
		{trainJobs, trainer.TrainJobKind, `runtimeRef: {name: r}, trainer: {resourcesPerNode: {limits: {cpu: %s}}}`, quantities},
		{trainJobs, trainer.TrainJobKind, `runtimeRef: {name: r}, runtimePatches: [{manager: example.com/a, time: %s}]`, moments},
		{runtimes, trainer.TrainingRuntimeKind, fmt.Sprintf(pod, `resources: {limits: {cpu: %s}}`), quantities},
		{runtimes, trainer.TrainingRuntimeKind, fmt.Sprintf(pod, `livenessProbe: {tcpSocket: {port: %s}}`), []string{"80", "2147483648", "1.5"}},
	} {
		for i, value := range field.values {
			spec := "spec: {" + fmt.Sprintf(field.spec, value) + "}"
			_, err := env.Dynamic.Resource(field.of).Namespace(metav1.NamespaceDefault).Create(t.Context(),
				object(field.of, field.kind, name, parsed(t, spec)), metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
			if good := i == 0; good && err != nil || !good && !apierrors.IsInvalid(err) {
				t.Errorf("%s with %.200s: error %v", field.kind, spec, err)
			}
		}
	}
}

// withWebhooks registers the webhooks until the test ends, and returns the flags to serve
// them.
func withWebhooks(t *testing.T) []string {
	t.Helper()
	address, err := harness.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	if err := env.RegisterWebhooks(t.Context(), address); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		out, err := env.TryKubectl(context.Background(), "delete", "mutatingwebhookconfiguration,validatingwebhookconfiguration", harness.WebhookName)
		if err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
	return harness.WebhookFlags(address)
}
