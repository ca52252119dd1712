// Command demo follows one TrainJob through a runtime edit, a drain, a broken node and its TTL, on the local control plane with
// simulated nodes. It then shows envInjection and a deadline. It exits with status 0 only if the
// TrainJobs behave as described.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	corev1 "k8s.io/api/core/v1"

	"github.com/trainjob/controller/hack/demo/story"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()

	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	story.Heading("Building the controller and the kubectl plugin")
	if err := story.Build(ctx, "trainjob-controller", "kubectl-trainjob"); err != nil {
		return err
	}

	story.Heading("Starting a Kubernetes control plane")
	dir := localPath("cluster")
	options, err := cluster.Local(dir, os.Stderr)
	if err != nil {
		return err
	}
	c, created, err := cluster.Ensure(ctx, options)
	if err != nil {
		return err
	}
	// After a success, the control plane keeps running for the quickstart.
	defer func() {
		if err != nil && created {
			err = errors.Join(err, cluster.Remove(dir))
		}
	}()
	fmt.Println("The control plane and the controllers are real. The nodes and their failures are simulated: no container runs.")

	env, err := install(ctx, c)
	if err != nil {
		return err
	}
	if err := runWithController(ctx, env); err != nil {
		return err
	}

	fmt.Println("\nThe control plane is still running. Stop it with: make local-down")
	fmt.Println("To run your own TrainJobs on it, continue with docs/getting-started/quickstart.md")

	return nil
}

func localPath(name string) string { return filepath.Join(harness.SourceDir(), ".local", name) }

// install applies the CRDs, runtimes and RBAC rules, and undoes what an interrupted run has left.
func install(ctx context.Context, c *cluster.Cluster) (*harness.Env, error) {
	if err := c.InstallCRDs(ctx, harness.ArtifactPath("crds")); err != nil {
		return nil, err
	}
	env, err := harness.Connect(c)
	if err != nil {
		return nil, err
	}

	for _, args := range [][]string{
		{"apply", "--kustomize", harness.ArtifactPath("runtimes")},
		{"delete", "trainjob", story.TrainJob, "--ignore-not-found", "--cascade=foreground"},
		deleteExamples("--cascade=foreground"),
		{"uncordon", "--selector", corev1.LabelHostname},
	} {
		if out, err := env.TryKubectl(ctx, args...); err != nil {
			return nil, fmt.Errorf("kubectl %v: %w: %s", args, err, out)
		}
	}

	return env, harness.ApplyRBAC(ctx, c)
}

func runWithController(ctx context.Context, env *harness.Env) (err error) {
	kubeconfig := localPath("controller.kubeconfig")
	if _, err := harness.WriteControllerKubeconfig(ctx, env.Cluster, kubeconfig); err != nil {
		return err
	}
	logFile := localPath("controller.log")
	controller, err := harness.StartController(ctx, filepath.Join(story.BinDir(), "trainjob-controller"), kubeconfig, logFile)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, controller.Stop()) }()

	demo, err := story.New(ctx, env)
	if err != nil {
		return err
	}
	if err := runSteps(ctx, demo); err != nil {
		return fmt.Errorf("%w\nsee the controller log in %s", err, logFile)
	}

	return nil
}

func runSteps(ctx context.Context, demo *story.Demo) error {
	if err := demo.Run(ctx, simulatedTraining{Demo: demo}); err != nil {
		return err
	}
	if err := showEnvInjection(ctx, demo); err != nil {
		return err
	}
	if err := showDeadline(ctx, demo); err != nil {
		return err
	}

	if out, err := demo.Env.TryKubectl(ctx, deleteExamples("--cascade=background")...); err != nil {
		return fmt.Errorf("failed to delete the examples: %w: %s", err, out)
	}

	return nil
}
