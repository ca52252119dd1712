package browser

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// realCluster is a control plane with the controller and the history server, each in its own process. Only the kubelet is simulated.
type realCluster struct {
	*harness.Env
	namespace  string
	historyURL string
}

func startRealCluster(t *testing.T) *realCluster {
	t.Helper()
	env, err := harness.Start(t.Context(), cluster.FullStack())
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, env.Stop()) })

	freeAddress := func() string {
		address, err := harness.FreeAddress()
		harness.Must(t, err)
		return address
	}
	webhook, progress, web := freeAddress(), freeAddress(), freeAddress()
	harness.Must(t, env.RegisterWebhooks(t.Context(), webhook))
	env.Flags = append(harness.WebhookFlags(webhook),
		"--progress-server", "--progress-bind-address="+progress, "--progress-url=https://"+progress, "--progress-interval=1s")
	harness.Must(t, env.StartController(t.Context()))
	harness.Must(t, env.WaitForWebhooks(t.Context()))

	binary, err := harness.BuildBinary(t.Context(), "./cmd/trainjob-history", harness.RaceEnabled)
	harness.Must(t, err)
	dir := t.TempDir()
	server, err := harness.LaunchController(binary, env.Cluster.Kubeconfig(), filepath.Join(dir, "log"),
		"--database="+filepath.Join(dir, "history.db"), "--web-bind-address="+web)
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, server.Stop()) })
	harness.Must(t, server.WaitForReady(t.Context()))

	c := &realCluster{Env: env, namespace: env.CreateNamespace(t), historyURL: "http://" + web}
	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "trainer"}}
	_, err = env.Core.CoreV1().ServiceAccounts(c.namespace).Create(t.Context(), account, metav1.CreateOptions{})
	harness.Must(t, err)
	spec := harness.WithBackoffLimit(harness.WithHeldPods(builders.TorchSpec()), 0)
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.ServiceAccountName = account.Name
	env.NewRuntime(t, c.namespace, spec)

	return c
}

// waitForRecord waits until the history has a record of a TrainJob for which isReady is true.
func (c *realCluster) waitForRecord(t *testing.T, job *trainer.TrainJob, isReady func(*history.Record) bool) {
	t.Helper()
	harness.Eventually(t, harness.Timeout, func() string {
		body, err := harness.Get(t.Context(), c.historyURL+"/api/v1/jobs/"+string(job.UID))
		var record history.Record
		if err != nil || json.Unmarshal([]byte(body), &record) != nil || !isReady(&record) {
			return fmt.Sprintf("unexpected record (error: %v): %s", err, body)
		}
		return ""
	})
}

// run runs a TrainJob named llama whose first pod sends the reports and exits with the given code, and then deletes the TrainJob.
func (c *realCluster) run(t *testing.T, args []string, exitCode int, reports ...map[string]string) *trainer.TrainJob {
	t.Helper()
	job := c.NewTrainJob(t, c.namespace, "llama", func(job *trainer.TrainJob) {
		job.Labels = map[string]string{"owner": "ana"}
		job.Spec.Trainer = &trainer.Trainer{Image: new("example.com/llama:v2"), Command: []string{"torchrun", "train.py"}, Args: args}
	})
	c.WaitForState(t, c.namespace, job.Name, trainer.TrainJobRunning, "", harness.Timeout)
	pod := c.WaitForPods(t, c.namespace, job.Name, 2)[0]
	reporter := c.NewReporter(t, &pod)

	for i, report := range reports {
		time.Sleep(time.Second) // The time of a report has a resolution of one second.
		status := trainer.TrainerStatus{LastUpdatedTime: metav1.Now()}
		for name, value := range report {
			status.Metrics = append(status.Metrics, trainer.Metric{Name: name, Value: value})
		}
		body, err := json.Marshal(map[string]any{"trainerStatus": status})
		harness.Must(t, err)
		if code, response, err := reporter.Post(t.Context(), string(body)); code != http.StatusOK {
			t.Fatalf("failed to report progress: got %d %s (error: %v)", code, response, err)
		}
		c.waitForRecord(t, job, func(r *history.Record) bool { return len(r.ProgressHistory) > i })
	}

	if exitCode == 0 {
		c.ReleasePods(t, c.namespace, job.Name, "node")
	} else {
		c.ExitPod(t, pod, exitCode)
	}
	c.waitForRecord(t, job, func(r *history.Record) bool { return !r.Finished.IsZero() })

	c.DeleteTrainJob(t, c.namespace, job.Name)
	c.WaitForDeleted(t, c.namespace, job.Name)
	c.WaitForPods(t, c.namespace, job.Name, 0)
	c.waitForRecord(t, job, func(r *history.Record) bool { return !r.Deleted.IsZero() })
	return job
}

// TestRealCluster finds, opens and compares two deleted TrainJobs that had the same name.
func TestRealCluster(t *testing.T) {
	c := startRealCluster(t)
	many := func(value string) map[string]string {
		metrics := map[string]string{"loss": value, markup: value}
		for i := range 12 {
			metrics[fmt.Sprintf("accuracy/task%02d", i)] = value
		}
		return metrics
	}
	diverged := c.run(t, []string{"--input_key=text", "--wandb_key=HIDDEN", markup}, 3,
		many("2"), many("0.25"), map[string]string{"loss": "nan"}, map[string]string{"loss": "nan"})
	healthy := c.run(t, []string{"--input_key=prompt", "--wandb_key=HIDDEN", markup}, 0,
		map[string]string{"loss": "1.5"}, map[string]string{"loss": "0.5"}, map[string]string{"eval_loss": "0.75"},
		map[string]string{"train_runtime": "9"})

	ctx := newTab(t)
	browserErrors := watchBrowserErrors(t, ctx)
	expectPage := func(name string, texts ...string) {
		t.Helper()
		checkPage(t, ctx, name)
		page := evaluate[string](t, ctx, "document.body.innerText")
		for _, text := range texts {
			if !strings.Contains(page, text) {
				t.Errorf("page %s does not show %q:\n%s", name, text, page)
			}
		}
		if html := evaluate[string](t, ctx, "document.documentElement.outerHTML"); strings.Contains(html, "HIDDEN") {
			t.Errorf("page %s has a secret", name)
		}
	}

	runActions(t, ctx, chromedp.Navigate(c.historyURL+"/jobs/"+string(diverged.UID)))
	expectPage("real-job", "code 3", "Training diverged: loss has been nan since", "last finite value was 0.25",
		"example.com/llama:v2", "torchrun train.py --input_key=text")
	expectOnlyText(t, ctx)
	expectTexts(t, ctx, "#metrics > div > .charts figure:first-child .chart > title, #more-charts summary", "loss over time", "2 more charts")

	follow(t, ctx, ".labels a")
	expectTexts(t, ctx, ".jobs .badge", "Complete", "Failed")
	runActions(t, ctx, chromedp.Click(chromedp.CSS(fmt.Sprintf("[value=%q]", healthy.UID))),
		chromedp.Click(chromedp.CSS(fmt.Sprintf("[value=%q]", diverged.UID))))
	expectPage("real-list", "code 3")

	follow(t, ctx, "#compare button")
	expectPage("real-diff", "code 3", "Diverged", "--input_key=text", "--input_key=prompt", "Masked values cannot be compared")
	expectOnlyText(t, ctx)
	expectTexts(t, ctx, "#metrics tbody tr:nth-child(-n+2) td", "nan", "0.5", "–", "0.75")
	if curves := evaluate[int](t, ctx, `document.querySelector(".chart").querySelectorAll("path:not(.non-finite)").length`); curves != 2 {
		t.Errorf("the chart of the loss has %d curves, want 2", curves)
	}

	if all := browserErrors(); len(all) > 0 {
		t.Errorf("unexpected browser errors: %q", all)
	}
}
