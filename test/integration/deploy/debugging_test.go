//go:build unix

package deploy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// TestDebuggingGuide runs the debugging commands of docs/admin/out-of-cluster.md against an installation with the progress server.
func TestDebuggingGuide(t *testing.T) {
	harness.SkipUnlessLong(t)
	var blocks []string
	for _, section := range harness.Guide(t, "admin/out-of-cluster.md") {
		blocks = append(blocks, section.Blocks...)
	}
	if len(blocks) != 4 {
		t.Fatalf("got %d blocks of commands, want 4", len(blocks))
	}
	listFlags, start, takeOver, deleteLease := blocks[0], blocks[1], blocks[2], blocks[3]

	shell := env.NewShell(t)
	harness.Must(t, errors.Join(os.Mkdir(shell.Path("bin"), 0o755), os.Symlink(env.Binary, shell.Path("bin/trainjob-controller"))))
	replicas := installWithProcesses(t, shell)
	// KUBECONFIG can list several files.
	shell.Write(t, "other-kubeconfig", "{apiVersion: v1, kind: Config}")
	run := func(t *testing.T, block string) (string, error) {
		out, err := shell.Try(t, "KUBECONFIG=other-kubeconfig:$KUBECONFIG\n"+block)
		t.Logf("$ %s%s", block, out)
		return out, err
	}
	if out, err := run(t, listFlags); err != nil || !strings.Contains(out, "--progress-server") {
		t.Fatalf("got flags %s and error %v, want the Deployment's flags", out, err)
	}

	for name, signal := range map[string]syscall.Signal{"interrupted": syscall.SIGINT, "killed": syscall.SIGKILL} {
		t.Run(name, func(t *testing.T) {
			namespace := env.CreateNamespace(t)
			env.NewRuntime(t, namespace, builders.TorchSpec())
			defer submitContinuously(t, namespace)()

			out, err := run(t, strings.TrimSpace(start)+" >"+name+".log 2>&1 &\necho $!\n")
			harness.Must(t, err)
			pid, err := strconv.Atoi(strings.TrimSpace(out))
			harness.Must(t, err)
			stop := sync.OnceFunc(func() { harness.Must(t, syscall.Kill(pid, signal)) })
			defer stop()
			log := shell.Path(name + ".log")
			waitForLogLine(t, log, "Caches are synced")

			// The page says to repeat the commands if a standby was faster.
			harness.Eventually(t, 5*harness.Timeout, func() string {
				if _, err := run(t, takeOver); err != nil {
					return "failed to take over the Lease: " + err.Error()
				}
				return ""
			})
			waitForLogLine(t, log, "Starting workers")

			env.NewTrainJob(t, namespace, name)
			env.WaitForState(t, namespace, name, trainer.TrainJobComplete, "", 3*harness.Timeout)
			waitForLogLine(t, log, "Created JobSet")
			if leaders := replicas.leaders(t); len(leaders) > 0 {
				t.Errorf("the replicas %v also acted as the leader", leaders)
			}

			stop()
			if signal == syscall.SIGKILL {
				_, err := run(t, deleteLease)
				harness.Must(t, err)
			}
			harness.Eventually(t, harness.Timeout, func() string {
				if leaders := replicas.leaders(t); len(leaders) != 1 {
					return fmt.Sprintf("got the leaders %v, want one replica", leaders)
				}
				return ""
			})
			t.Logf("The leader is %v", replicas.leaders(t))
		})
	}
}

// replicaProcesses runs a controller process for each of the Deployment's simulated pods, as a kubelet would.
type replicaProcesses struct {
	dir        string
	kubeconfig string
	args       []string
	service    *harness.Service
	// byPod holds the processes by the name of their pod.
	byPod map[string]replicaProcess
}

type replicaProcess struct {
	*harness.Controller
	webhookAddress string
}

// installWithProcesses installs the controller with the progress server, and runs its replicas until the test ends.
func installWithProcesses(t *testing.T, shell harness.Shell) *replicaProcesses {
	t.Helper()
	// A pod stays pending until its process is ready.
	shell.Write(t, "kustomization.yaml", `resources: [artifacts/deploy]
components: [artifacts/deploy/components/progress]
commonAnnotations: {`+cluster.HoldAnnotation+`: `+cluster.HoldPending+`}`)
	shell.Run(t, "kubectl apply --server-side --force-conflicts -k .")
	t.Cleanup(func() {
		if out, err := env.TryKubectl(context.Background(), "delete", "-k", shell.Path("."), "--timeout=3m"); err != nil {
			t.Errorf("failed to uninstall the controller: %v: %s", err, out)
		}
	})

	service, err := harness.NewService()
	harness.Must(t, err)
	harness.Must(t, env.RedirectWebhooks(t.Context(), service.Address()))
	r := &replicaProcesses{
		dir:     t.TempDir(),
		args:    containerArgs(t, renderDeployment(t, shell.Path("."))),
		service: service,
		byPod:   map[string]replicaProcess{},
	}
	r.kubeconfig, _ = env.NewIdentity(t)

	var kubelet sync.WaitGroup
	kubelet.Go(func() {
		wait.UntilWithContext(t.Context(), func(ctx context.Context) {
			if err := r.sync(ctx); err != nil && ctx.Err() == nil {
				t.Errorf("failed to run the replicas: %v", err)
			}
		}, 200*time.Millisecond)
	})
	t.Cleanup(func() {
		kubelet.Wait()
		for _, process := range r.byPod {
			harness.Must(t, process.Kill())
		}
		harness.Must(t, service.Close())
	})

	waitForReplicas(t, 2)
	harness.Must(t, env.WaitForWebhooks(t.Context()))

	return r
}

// sync stops the processes of deleted pods, and starts those of new pods.
func (r *replicaProcesses) sync(ctx context.Context) error {
	pods := env.Core.CoreV1().Pods(harness.SystemNamespace)
	list, err := pods.List(ctx, metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=trainjob-controller"})
	if err != nil {
		return err
	}
	alive := slices.DeleteFunc(list.Items, func(pod corev1.Pod) bool { return pod.DeletionTimestamp != nil })

	for name, process := range r.byPod {
		if !slices.ContainsFunc(alive, func(pod corev1.Pod) bool { return pod.Name == name }) {
			delete(r.byPod, name)
			r.updateEndpoints()
			if err := process.Stop(); err != nil {
				return err
			}
		}
	}

	for _, pod := range alive {
		if _, found := r.byPod[pod.Name]; found {
			continue
		}
		if err := r.start(ctx, pod.Name); err != nil {
			return err
		}
		r.updateEndpoints()
		release := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: null}}}`, cluster.HoldAnnotation)
		if _, err := pods.Patch(ctx, pod.Name, types.MergePatchType, release, metav1.PatchOptions{}); err != nil {
			return err
		}
	}

	return nil
}

func (r *replicaProcesses) start(ctx context.Context, pod string) error {
	webhook, webhookErr := harness.FreeAddress()
	progress, progressErr := harness.FreeAddress()
	if err := errors.Join(webhookErr, progressErr); err != nil {
		return err
	}
	args := slices.Concat(r.args, []string{
		"--webhook-bind-address=" + webhook, "--webhook-extra-sans=127.0.0.1", "--webhook-namespace=" + harness.SystemNamespace,
		"--progress-bind-address=" + progress, "--progress-url=https://" + progress,
	})
	c, err := harness.LaunchController(env.Binary, r.kubeconfig, filepath.Join(r.dir, pod), args...)
	if err != nil {
		return err
	}
	r.byPod[pod] = replicaProcess{Controller: c, webhookAddress: webhook}

	return c.WaitForReady(ctx)
}

func (r *replicaProcesses) updateEndpoints() {
	var addresses []string
	for _, process := range r.byPod {
		addresses = append(addresses, process.webhookAddress)
	}
	r.service.SetBackends(addresses...)
}

// leaders returns the current pods whose processes have started their workers.
func (r *replicaProcesses) leaders(t *testing.T) (names []string) {
	t.Helper()
	for _, pod := range listControllerPods(t) {
		log, err := os.ReadFile(filepath.Join(r.dir, pod.Name))
		harness.Must(t, err)
		if pod.DeletionTimestamp == nil && strings.Contains(string(log), "Starting workers") {
			names = append(names, pod.Name)
		}
	}
	return names
}

// submitContinuously sends a TrainJob through admission five times a second until stop is called. A rejection fails the test.
func submitContinuously(t *testing.T, namespace string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	job := builders.TrainJob("probe", builders.Runtime(trainer.TrainingRuntimeKind, harness.RuntimeName))
	job.Namespace = namespace
	dryRun := metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}

	var submitter sync.WaitGroup
	accepted := 0
	submitter.Go(func() {
		wait.Until(func() {
			if _, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Create(t.Context(), job, dryRun); err != nil {
				t.Errorf("a submission failed: %v", err)
				return
			}
			accepted++
		}, 200*time.Millisecond, ctx.Done())
	})

	return func() {
		cancel()
		submitter.Wait()
		t.Logf("%d submissions were accepted", accepted)
	}
}

func waitForLogLine(t *testing.T, file, text string) {
	t.Helper()
	harness.Eventually(t, harness.Timeout, func() string {
		log, err := os.ReadFile(file)
		for line := range strings.Lines(string(log)) {
			if strings.Contains(line, text) {
				t.Log(strings.TrimSpace(line))
				return ""
			}
		}
		return fmt.Sprintf("the log does not contain %q (read error: %v):\n%s", text, err, log)
	})
}
