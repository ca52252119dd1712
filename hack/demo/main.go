// Command demo runs a TrainJob on the local control plane and prints its lifecycle, from kubectl apply to
// Complete. It exits with status 0 only if the TrainJob completes.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	dir := flag.String("dir", filepath.Join(".local", "cluster"), "State directory of the local control plane.")
	example := flag.String("example", filepath.Join("artifacts", "examples", "torch.yaml"), "Path to the TrainJob manifest to submit.")
	timeout := flag.Duration("timeout", 2*time.Minute, "Maximum time to wait for the TrainJob to finish.")
	flag.Parse()

	source := harness.SourceDir()
	printStep("Building the controller")
	bin := filepath.Join(source, "bin")
	if err := os.MkdirAll(bin, 0o755); err != nil {
		return err
	}
	binary, err := harness.Build(ctx, source, bin, false)
	if err != nil {
		return err
	}
	printStep("Starting the local control plane")
	options, err := cluster.Local(*dir, os.Stderr)
	if err != nil {
		return err
	}
	c, created, err := cluster.Ensure(ctx, options)
	if err != nil {
		return err
	}
	// On an error or interrupt, stop everything that the demo started. On success, leave the control plane
	// running for the user to explore.
	defer func() {
		if err != nil && created {
			err = errors.Join(err, cluster.Remove(*dir))
		}
	}()
	description, err := c.Describe()
	if err != nil {
		return err
	}
	fmt.Print(description)

	kubectl, err := c.Binaries().FindKubectl(ctx, os.Stderr, source)
	if err != nil {
		return err
	}
	k := kubectlRunner{kubectl: kubectl, kubeconfig: c.Kubeconfig()}
	printStep("Installing the CRDs and runtimes and starting the controller")
	if err := c.InstallCRDs(ctx, filepath.Join(source, "artifacts", "crds")); err != nil {
		return err
	}
	if err := k.run(ctx, "apply", "--kustomize", filepath.Join(source, "artifacts", "runtimes")); err != nil {
		return err
	}
	if err := harness.ApplyRBAC(ctx, c); err != nil {
		return err
	}
	local := filepath.Join(source, ".local")
	kubeconfig, logFile := filepath.Join(local, "controller.kubeconfig"), filepath.Join(local, "controller.log")
	if _, err := harness.WriteControllerKubeconfig(ctx, c, kubeconfig); err != nil {
		return err
	}
	controller, err := harness.StartController(ctx, binary, kubeconfig, logFile)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, controller.Stop()) }()

	f, err := newFollower(c.RESTConfig(), filepath.Join(source, *example))
	if err != nil {
		return err
	}
	if err := f.deletePrevious(ctx); err != nil {
		return err
	}
	printStep("Submitting %s", *example)
	if err := k.run(ctx, "apply", "--filename", filepath.Join(source, *example)); err != nil {
		return err
	}
	if err := f.follow(ctx, *timeout); err != nil {
		return fmt.Errorf("%w\nsee the controller log in %s", err, logFile)
	}
	return printSummary(ctx, k, f.namespace)
}

// kubectlRunner runs kubectl against the local control plane.
type kubectlRunner struct{ kubectl, kubeconfig string }

func (k kubectlRunner) run(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, k.kubectl, args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+k.kubeconfig)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("kubectl %v: %w", args, err)
	}
	return nil
}

func printSummary(ctx context.Context, k kubectlRunner, namespace string) error {
	fmt.Println("\n$ kubectl get tj,jobset,cm,pod")
	if err := k.run(ctx, "get", "trainjobs,jobsets,configmaps,pods", "--namespace", namespace); err != nil {
		return err
	}
	fmt.Print(`
The controller has stopped, but the control plane is still running. To continue:
  make run                                              # Run the controller (Ctrl-C to stop)
  eval "$(make -s local-env)"                           # In another terminal, set up kubectl and KUBECONFIG
  export PATH="$PWD/bin:$PATH"                          # Add the kubectl plugin that make run built
  kubectl apply -f artifacts/examples/suspended.yaml
  kubectl get tj -o wide
  kubectl describe tj suspended
  kubectl trainjob status suspended
  make local-down                                       # Stop the control plane
`)
	return nil
}

func printStep(format string, args ...any) {
	fmt.Printf("== "+format+"\n", args...)
}
