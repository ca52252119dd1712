//go:build linux

// Command train is the demo with real PyTorch on two real nodes. It submits the directory digits with kubectl trainjob run, and
// adds a hang to the other demo's faults. It exits with status 0 only if the TrainJob recovers from each and completes.
package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/hack/demo/story"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/nodes"
)

// claim is the name of the PersistentVolumeClaim that has the working directory.
const claim = "results"

func main() {
	ctx := context.Background()
	build := func() error {
		story.Heading("Building the cluster and the images (the first run takes about 15 minutes on two cores)")
		if err := story.Build(ctx, "kubectl-trainjob"); err != nil {
			return err
		}

		return testbed.Build(ctx, testbed.BaseImages())
	}

	os.Exit(nodes.Enter(build, func(environment nodes.Environment) int {
		if err := run(ctx, environment); err != nil {
			fmt.Fprintln(os.Stderr, "demo:", err)
			return 1
		}

		return 0
	}))
}

func run(ctx context.Context, environment nodes.Environment) error {
	story.Heading("Starting a cluster with two nodes and deploying the controller")
	_, env, err := testbed.Start(ctx, environment, testbed.BaseImages())
	if err != nil {
		return err
	}
	if err := testbed.Deploy(ctx, env, testbed.DeployDir()); err != nil {
		return err
	}

	claimDir := filepath.Join(environment.Dir, claim)
	if err := os.Mkdir(claimDir, 0o755); err != nil {
		return err
	}
	if err := testbed.CreateHostClaim(ctx, env, story.Namespace, claim, claimDir); err != nil {
		return err
	}
	if _, err := env.Trainer.TrainerV1alpha1().ClusterTrainingRuntimes().Create(ctx, newRuntime(claimDir), metav1.CreateOptions{}); err != nil {
		return err
	}

	demo, err := story.New(ctx, env)
	if err != nil {
		return err
	}

	return demo.Run(ctx, &realTraining{
		Demo:      demo,
		claimDir:  claimDir,
		downloads: filepath.Join(environment.Dir, "downloads"),
		logs:      testbed.FollowLogs(ctx, env.Core.CoreV1().Pods(story.Namespace)),
	})
}

// newRuntime returns the bundled runtime with this machine's PyTorch. The testbed's runtimes need a directory that all pods share.
func newRuntime(shared string) *trainer.ClusterTrainingRuntime {
	_, spec := testbed.Example("torch")
	testbed.MountShared(&spec, shared)
	// There is no spare node, so let both pods move to one.
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.TopologySpreadConstraints = nil

	return &trainer.ClusterTrainingRuntime{ObjectMeta: metav1.ObjectMeta{Name: story.Runtime}, Spec: spec}
}

// realTraining implements story.Training. It requests a fault from the script by creating a file in its working directory.
type realTraining struct {
	*story.Demo
	claimDir  string
	downloads string
	logs      *testbed.Logs
	linesRead int
}

func (r *realTraining) Submit(ctx context.Context) error {
	return r.Shell(ctx, "cd hack/demo/train/digits && kubectl trainjob run -d --name "+story.TrainJob+
		" --nodes 2 --processes 2 --workdir "+claim+" --retries 3 --progress-deadline 30s --ttl 1m -- train.py")
}

func (r *realTraining) WaitForProgress(ctx context.Context) error {
	if err := r.printNextLine(ctx, "PyTorch "); err != nil {
		return err
	}

	return r.printNextLine(ctx, "epoch ")
}

// printNextLine waits for the next line of the script's output that has the given prefix.
func (r *realTraining) printNextLine(ctx context.Context, prefix string) error {
	return wait.PollUntilContextTimeout(ctx, 200*time.Millisecond, story.Timeout, true, func(context.Context) (bool, error) {
		for _, line := range r.logs.Lines()[r.linesRead:] {
			r.linesRead++
			if strings.HasPrefix(line.Text, prefix) {
				r.Printf("[rank 0] %s", line.Text)
				return true, nil
			}
		}

		return false, nil
	})
}

func (r *realTraining) BreakGPU(ctx context.Context, _ *corev1.Pod) error {
	return r.requestFault(ctx, "ecc")
}

func (r *realTraining) Finish(ctx context.Context) error {
	story.Heading("One rank hangs, which does use a retry. The next attempt finishes the training")

	return r.requestFault(ctx, "hang")
}

func (r *realTraining) requestFault(ctx context.Context, name string) error {
	job, err := r.Env.Trainer.TrainerV1alpha1().TrainJobs(story.Namespace).Get(ctx, story.TrainJob, metav1.GetOptions{})
	if err != nil {
		return err
	}

	dir := strings.TrimPrefix(job.Annotations[trainer.AnnotationWorkdir], claim+":")

	return os.WriteFile(filepath.Join(r.claimDir, dir, name), nil, 0o644)
}

func (r *realTraining) CopyResults(ctx context.Context) error {
	if err := os.Mkdir(r.downloads, 0o755); err != nil {
		return err
	}

	return r.Shell(ctx, "cd "+r.downloads+" && kubectl trainjob cp "+story.TrainJob+":model.pt ../models/")
}
