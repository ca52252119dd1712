//go:build linux

package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/harness"
)

//go:embed train.py
var script []byte

// The files that the benchmark and the script exchange. The modification time of a mark is the time of its event.
const (
	requestException = "exception"
	requestHang      = "hang"
	markStarted      = "started"
	markInjected     = "injected"
	markResumed      = "resumed"
)

const (
	pollInterval = 500 * time.Millisecond
	startTimeout = 5 * time.Minute
)

// runtimeKind is a column of the table.
type runtimeKind string

const (
	bundled     runtimeKind = "Bundled runtime"
	likeTrainer runtimeKind = "Runtime like Trainer's"
)

var runtimes = []runtimeKind{bundled, likeTrainer}

// trial is one fault in a new TrainJob, so that no backoff remains from an earlier fault.
type trial struct {
	env       *harness.Env
	fault     *fault
	runtime   runtimeKind
	namespace string
	dir       string
	job       *trainer.TrainJob
	// victim is the name of the pod with index 1.
	victim string

	// readyAt is when the status first reported that the pods of the latest attempt are ready.
	readyAt atomic.Pointer[time.Time]

	// done is closed once the results or err are set.
	done chan struct{}
	// lost is the time from the fault until the next training step.
	lost time.Duration
	// untilReady is the time from the fault until the new pods were ready. It equals lost if they never trained.
	untilReady time.Duration
	err        error
}

// String identifies the trial in the log.
func (t *trial) String() string { return fmt.Sprintf("%s (%s)", t.fault.name, t.runtime) }

// startTrial creates a TrainJob and waits until it has a checkpoint. It then measures in the background.
func (b *benchmark) startTrial(ctx context.Context, f *fault, runtime runtimeKind) (*trial, error) {
	namespace := fmt.Sprintf("trial-%d", len(b.trials))
	t := &trial{
		env:       b.env,
		fault:     f,
		runtime:   runtime,
		namespace: namespace,
		dir:       filepath.Join(b.dir, namespace),
		done:      make(chan struct{}),
	}
	if err := t.create(ctx); err != nil {
		return nil, fmt.Errorf("%s: failed to create the TrainJob: %w", t, err)
	}

	var restarts int32
	stopLogging, err := testbed.WatchStatus(ctx, t.env, t.job, func(s *trainer.TrainJobStatus) {
		log.Printf("%s: %s/%s: %s", t, s.State, s.Reason, s.Message)
		if s.State == trainer.TrainJobRunning && s.Restarts > restarts {
			restarts = s.Restarts
			t.readyAt.Store(new(time.Now()))
		}
	})
	if err != nil {
		return nil, err
	}
	if err := t.waitForTraining(ctx); err != nil {
		stopLogging()
		return nil, fmt.Errorf("%s: failed to start training: %w", t, err)
	}

	b.trials = append(b.trials, t)
	go func() {
		defer close(t.done)

		t.err = wait.PollUntilContextCancel(ctx, pollInterval, true, t.measure)
		stopLogging()
		if t.err == nil {
			log.Printf("%s: time lost: %s", t, formatResult(t.lost))
			t.err = t.env.ClearNamespace(ctx, t.namespace)
		}
	}()
	return t, nil
}

func (t *trial) create(ctx context.Context) error {
	if err := os.Mkdir(t.dir, 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(t.dir, "train.py"), script, 0o644); err != nil {
		return err
	}
	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: t.namespace}}
	if _, err := t.env.Core.CoreV1().Namespaces().Create(ctx, namespace, metav1.CreateOptions{}); err != nil {
		return err
	}

	job, runtime := t.objects()
	client := t.env.Trainer.TrainerV1alpha1()
	_, err := client.ClusterTrainingRuntimes().Create(ctx, runtime, metav1.CreateOptions{})
	if err != nil {
		return err
	}
	t.job, err = client.TrainJobs(t.namespace).Create(ctx, job, metav1.CreateOptions{})
	return err
}

// objects returns a TrainJob with two pods of two processes each, and its runtime.
func (t *trial) objects() (*trainer.TrainJob, *trainer.ClusterTrainingRuntime) {
	job, spec := testbed.Example("torch")
	job.Namespace = t.namespace
	job.Spec.RuntimeRef.Name = t.namespace
	job.Spec.Trainer.Command = []string{"torchrun", "/shared/train.py"}
	job.Spec.Trainer.ResourcesPerNode = nil

	// The pods are spread over the nodes that work, and index 0 is scheduled first.
	testbed.MountShared(&spec, t.dir)
	jobSpec := &spec.Template.Spec.ReplicatedJobs[0].Template.Spec
	pod := &jobSpec.Template.Spec
	pod.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
		RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{
			NodeSelectorTerms: []corev1.NodeSelectorTerm{onNodes(firstNode, t.fault.node)},
		},
		PreferredDuringSchedulingIgnoredDuringExecution: []corev1.PreferredSchedulingTerm{{
			Weight:     100,
			Preference: onNodes(firstNode),
		}},
	}}
	pod.TerminationGracePeriodSeconds = t.fault.gracePeriodSeconds

	if t.fault == hang {
		spec.RunPolicy.ProgressDeadlineSeconds = new(int32(progressDeadlineSeconds))
	}
	if t.runtime == likeTrainer {
		spec.RunPolicy = nil
		spec.MLPolicy.Torch = &trainer.TorchMLPolicySource{}
		jobSpec.BackoffLimit = nil
		pod.RestartPolicy = ""
		pod.Tolerations = nil
		pod.Containers[0].TerminationMessagePolicy = ""
	}
	if t.fault.withoutInitializer != nil {
		testbed.AddInitializer(&spec, fmt.Sprint("sleep ", initializerSeconds))
	}

	return job, &trainer.ClusterTrainingRuntime{ObjectMeta: metav1.ObjectMeta{Name: t.namespace}, Spec: spec}
}

func onNodes(names ...string) corev1.NodeSelectorTerm {
	return corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{
		{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: names},
	}}
}

// waitForTraining waits for the checkpoint, and finds the victim.
func (t *trial) waitForTraining(ctx context.Context) error {
	err := wait.PollUntilContextTimeout(ctx, pollInterval, startTimeout, true, func(context.Context) (bool, error) {
		return !t.timeOf(markStarted).IsZero(), nil
	})
	if err != nil {
		return err
	}

	pods, err := t.env.Core.CoreV1().Pods(t.namespace).List(ctx, metav1.ListOptions{
		LabelSelector: batchv1.JobCompletionIndexAnnotation + "=1",
		FieldSelector: "spec.nodeName=" + t.fault.node,
	})
	if err != nil {
		return err
	}
	if len(pods.Items) != 1 {
		return fmt.Errorf("got %d pods with index 1 on node %s, want 1", len(pods.Items), t.fault.node)
	}

	t.victim = pods.Items[0].Name
	return nil
}

// measure reports whether the result is known, and if so, records it.
func (t *trial) measure(ctx context.Context) (bool, error) {
	resumed := t.timeOf(markResumed)
	injected := t.timeOf(markInjected)
	job, err := t.env.Trainer.TrainerV1alpha1().TrainJobs(t.namespace).Get(ctx, t.job.Name, metav1.GetOptions{ResourceVersion: "0"})
	if err != nil {
		return false, err
	}
	hasFailed := job.Status.State == trainer.TrainJobFailed

	if injected.IsZero() {
		if hasFailed || !resumed.IsZero() {
			return false, errors.New("training was interrupted before the fault")
		}
		return false, nil
	}

	switch {
	case !resumed.IsZero():
		t.lost = resumed.Sub(injected)
	case hasFailed:
		t.lost = failed
	case time.Since(injected) > *limit:
		t.lost = timedOut
	default:
		return false, nil
	}

	t.untilReady = t.lost
	if readyAt := t.readyAt.Load(); readyAt != nil && !resumed.IsZero() {
		t.untilReady = readyAt.Sub(injected)
	}
	return true, nil
}

func (t *trial) evict(ctx context.Context) error {
	if err := t.touch(markInjected); err != nil {
		return err
	}
	return t.env.Core.CoreV1().Pods(t.namespace).EvictV1(ctx, &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Name: t.victim}})
}

func (t *trial) touch(file string) error {
	log.Printf("%s: %s", t, file)
	return os.WriteFile(filepath.Join(t.dir, file), nil, 0o644)
}

// timeOf returns the time of a mark, or the zero time if it does not exist yet.
func (t *trial) timeOf(mark string) time.Time {
	info, err := os.Stat(filepath.Join(t.dir, mark))
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}
