package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// Metrics of the plugin scenario.
const (
	pluginStatusRatio       = "status -l / kubectl get trainjobs"
	pluginStatusRequests    = "requests of status -l"
	pluginLogsRatio         = "logs --tail=10 / kubectl logs -l"
	pluginRejectRatio       = "run rejects the images / ls -lR"
	pluginCompletionMissing = "share of TrainJobs that completion omits"
	pluginHistoryMissing    = "share of TrainJobs that history omits"
)

const (
	pluginUser      = "bench-plugin"
	pluginRoundTrip = 50 * time.Millisecond
	imageBytes      = 30_000
)

// pluginSize holds the sizes of the inputs.
type pluginSize struct {
	// sweep, completion and history are numbers of TrainJobs, in ascending order.
	sweep      int
	completion int
	history    int
	pods       int
	images     int
}

// newPluginSize returns the sizes that go with a sweep of n TrainJobs.
func newPluginSize(n int) pluginSize {
	return pluginSize{sweep: n, completion: n * 6 / 5, history: 4 * n, pods: max(n*2/5, 1), images: 40 * n}
}

// pluginBench measures the plugin at one size.
type pluginBench struct {
	*terminal
	environment *environment
	size        pluginSize
	recorder    *recorder
}

// runPluginScenario compares the commands of the kubectl plugin with those that a user would otherwise run.
func (b *bench) runPluginScenario(ctx context.Context) error {
	for range b.options.runs {
		if err := b.measurePlugin(ctx); err != nil {
			return err
		}
	}

	return nil
}

func (b *bench) measurePlugin(ctx context.Context) (err error) {
	env, err := b.setupEnvironment(ctx, b.fullStack())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, env.close()) }()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	terminal, err := env.newTerminal(ctx)
	if err != nil {
		return err
	}

	var all []*pluginBench
	for _, n := range b.options.plugin {
		all = append(all, &pluginBench{terminal: terminal, environment: env, size: newPluginSize(n), recorder: b.results.recorder("plugin", currentName, n)})
	}

	namespace, err := env.startJobsWithLogs(ctx, all)
	if err != nil {
		return err
	}

	for _, p := range all {
		b.logf("measuring the plugin with %d TrainJobs, %d pods and %d images", p.size.sweep, p.size.pods, p.size.images)
		if err := errors.Join(p.measureLogs(ctx, namespace), p.measureRejection(ctx), p.measureLists(ctx)); err != nil {
			return err
		}
	}

	return nil
}

// newTerminal builds the plugin, and returns a terminal that is far from the API server.
func (env *environment) newTerminal(ctx context.Context) (*terminal, error) {
	kubectl, kubectlErr := env.cluster.Binaries().Kubectl(ctx, os.Stderr, harness.SourceDir())
	plugin, pluginErr := harness.BuildBinary(ctx, "./cmd/kubectl-trainjob", false)
	kubeconfig, kubeconfigErr := env.remoteKubeconfig(ctx, pluginUser, pluginRoundTrip)
	if err := errors.Join(kubectlErr, pluginErr, kubeconfigErr); err != nil {
		return nil, err
	}

	t := &terminal{kubectl: kubectl, plugin: plugin, env: []string{"KUBECONFIG=" + kubeconfig, "KUBECACHEDIR=" + filepath.Dir(kubeconfig)}}
	_, _, err := t.run(ctx, invocation{args: []string{kubectl, "get", "trainjobs"}}) // It fills kubectl's discovery cache.

	return t, err
}

// startJobsWithLogs runs one TrainJob for each size, and returns their namespace. It then stops the
// controllers, so that they do not compete with the plugin for CPU.
func (env *environment) startJobsWithLogs(ctx context.Context, all []*pluginBench) (string, error) {
	runtime, err := env.prepareBundledRuntime(ctx, map[string]string{cluster.RunForAnnotation: "24h"})
	if err != nil {
		return "", err
	}
	namespace, err := env.newNamespace(ctx)
	if err != nil {
		return "", err
	}
	controller, err := env.startController(ctx, env.bench.currentBuild())
	if err != nil {
		return "", err
	}

	var errs []error
	for _, p := range all {
		job := newTrainJob(namespace, "logs", p.size.sweep)
		job.Spec.RuntimeRef.Name = runtime.Name
		job.Spec.Trainer.NumNodes = new(int32(p.size.pods))
		createErr := env.createTrainJob(ctx, job)
		_, waitErr := env.waitForRunningAfter(ctx, job, 0)
		errs = append(errs, createErr, waitErr)
	}

	errs = append(errs, controller.stop())
	for _, component := range []cluster.Component{cluster.JobSet, cluster.Scheduler, cluster.ControllerManager} {
		errs = append(errs, env.cluster.StopComponent(component))
	}

	return namespace, errors.Join(errs...)
}

func (p *pluginBench) measureLogs(ctx context.Context, namespace string) error {
	const line = "This pod is simulated"
	name := jobName("logs", p.size.sweep)
	selector := jobset.JobSetNameKey + "=" + name
	p.recorder.add("pods", "", float64(p.size.pods))

	return p.compare(ctx, p.recorder, pluginLogsRatio,
		invocation{args: []string{p.plugin, "logs", "-n", namespace, "--tail=10", name}, text: line, count: p.size.pods},
		invocation{args: []string{p.kubectl, "logs", "-n", namespace, "--tail=10", "-l", selector}, text: line, count: p.size.pods})
}

// measureRejection runs a project that contains a dataset.
func (p *pluginBench) measureRejection(ctx context.Context) (err error) {
	dir := filepath.Join(p.environment.bench.dir, "project")
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := errors.Join(os.MkdirAll(filepath.Join(dir, "images"), 0o755), os.WriteFile(filepath.Join(dir, "train.py"), nil, 0o644)); err != nil {
		return err
	}

	image := make([]byte, imageBytes)
	for i := range p.size.images {
		rand.Read(image)
		if err := os.WriteFile(filepath.Join(dir, "images", fmt.Sprintf("%06d.jpg", i)), image, 0o644); err != nil {
			return err
		}
	}
	p.recorder.add("images", "", float64(p.size.images))

	return p.compare(ctx, p.recorder, pluginRejectRatio,
		invocation{args: []string{p.plugin, "run", "--dir", dir, "--workdir=None", "train.py"}, exitCode: 1, text: "The largest paths", count: 1},
		invocation{args: []string{"ls", "-lR", dir}, text: ".jpg", count: p.size.images})
}

// measureLists fills a namespace with finished TrainJobs, and measures the commands that list them.
func (p *pluginBench) measureLists(ctx context.Context) error {
	seeder, err := p.environment.newSweepSeeder(ctx, min(p.size.sweep, 10))
	if err != nil {
		return err
	}

	for _, step := range []struct {
		jobs    int
		measure func(ctx context.Context, namespace string) error
	}{
		{jobs: p.size.sweep, measure: p.measureStatus},
		{jobs: p.size.completion, measure: p.measureCompletion},
		{jobs: p.size.history, measure: p.measureHistory},
	} {
		if err := seeder.seedTrainJobs(ctx, step.jobs); err != nil {
			return err
		}
		if err := step.measure(ctx, seeder.namespace); err != nil {
			return err
		}
	}

	return nil
}

// newSweepSeeder returns a seeder for a new namespace with n TrainJobs that have completed, and have reported their loss.
func (env *environment) newSweepSeeder(ctx context.Context, n int) (*seeder, error) {
	namespace, err := env.newNamespace(ctx)
	if err != nil {
		return nil, err
	}

	client := env.trainer.TrainerV1alpha1().TrainJobs(namespace)
	jobs := newTrainJobs(namespace, seededPrefix, n)
	for i, job := range jobs {
		created, err := client.Create(ctx, job, metav1.CreateOptions{})
		if err != nil {
			return nil, err
		}

		now := metav1.Now()
		created.Status = trainer.TrainJobStatus{
			State:          trainer.TrainJobComplete,
			Reason:         "AllJobsCompleted",
			CompletionTime: &now,
			Conditions: []metav1.Condition{
				{Type: string(trainer.TrainJobComplete), Status: metav1.ConditionTrue, Reason: "AllJobsCompleted", LastTransitionTime: now},
			},
			TrainerStatus: &trainer.TrainerStatus{
				ProgressPercentage: new(int32(100)),
				Metrics:            []trainer.Metric{{Name: "loss", Value: fmt.Sprint(1 / float64(i+1))}},
				LastUpdatedTime:    now,
			},
		}
		if _, err := client.UpdateStatus(ctx, created, metav1.UpdateOptions{}); err != nil {
			return nil, err
		}
	}

	return env.newSeeder(ctx, jobs)
}

func (p *pluginBench) measureStatus(ctx context.Context, namespace string) error {
	const selector = "--selector=team=vision"
	status := invocation{args: []string{p.plugin, "status", "-n", namespace, selector, "--sort-by=loss"}, text: seededPrefix, count: p.size.sweep}
	get := invocation{args: []string{p.kubectl, "get", "trainjobs", "-n", namespace, selector}, text: seededPrefix, count: p.size.sweep}

	audit, err := p.environment.newAuditLog(ctx, pluginUser)
	if err != nil {
		return err
	}
	if _, _, err := p.run(ctx, status); err != nil {
		return err
	}
	requests, err := audit.read(ctx)
	if err != nil {
		return err
	}
	p.recorder.add(pluginStatusRequests, "", float64(len(requests)))

	return p.compare(ctx, p.recorder, pluginStatusRatio, status, get)
}

func (p *pluginBench) measureCompletion(ctx context.Context, namespace string) error {
	out, took, err := p.run(ctx, invocation{args: []string{p.plugin, "__complete", "status", "-n", namespace, ""}})
	if err != nil {
		return err
	}

	p.recorder.add("TrainJobs to complete", "", float64(p.size.completion))
	p.recorder.recordDuration("completion", took)
	p.recorder.add(pluginCompletionMissing, "%", percentMissing(out, p.size.completion))

	return nil
}

func (p *pluginBench) measureHistory(ctx context.Context, namespace string) (err error) {
	binary, buildErr := harness.BuildBinary(ctx, "./cmd/trainjob-history", false)
	address, addressErr := harness.FreeAddress()
	if err := errors.Join(buildErr, addressErr); err != nil {
		return err
	}

	database := filepath.Join(p.environment.bench.dir, "history-"+rand.Text()+".db")
	server, err := p.environment.startController(ctx, command{name: "history", line: binary +
		" --kubeconfig {kubeconfig} --bind-address {address} --metrics-secure=false --web-bind-address " + address + " --database " + database})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.stop()) }()

	// Wait through the API, because the plugin's list may be incomplete.
	url := "http://" + address
	recorded := 0
	err = waitFor(ctx, "the history server to record the TrainJobs", func() int {
		for ; recorded < p.size.history; recorded++ {
			body, err := harness.Get(ctx, url+"/api/v1/namespaces/"+namespace+"/jobs/"+jobName(seededPrefix, recorded))
			if err != nil || !strings.Contains(body, `"uid"`) {
				break
			}
		}

		return p.size.history - recorded
	})
	if err != nil {
		return err
	}

	out, took, err := p.run(ctx, invocation{args: []string{p.plugin, "history", "-n", namespace, "--history-url", url, fmt.Sprint("--limit=", p.size.history)}})
	if err != nil {
		return err
	}

	p.recorder.add("TrainJobs in the history", "", float64(p.size.history))
	p.recorder.recordDuration("history with a limit that includes them", took)
	p.recorder.add(pluginHistoryMissing, "%", percentMissing(out, p.size.history))

	return nil
}

// percentMissing returns the share of the first n seeded TrainJobs that an output does not name.
func percentMissing(out string, n int) float64 {
	var missing int
	for i := range n {
		if !strings.Contains(out, jobName(seededPrefix, i)) {
			missing++
		}
	}

	return 100 * float64(missing) / float64(n)
}
