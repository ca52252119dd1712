//go:build linux

// Command timelost measures the time from a fault until the next training step, with real PyTorch on real nodes and
// the default timeouts of Kubernetes. It compares the bundled torch-distributed runtime with one that has the settings
// of Kubeflow Trainer's, prints a Markdown table, and exits with status 1 if a target is missed.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"regexp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/nodes"
)

// These nodes stay healthy.
const (
	firstNode  = "n1"
	secondNode = "n2"
)

// nodeFaultInterval keeps the TrainJobs from restarting at the same time, because all nodes share this machine's CPUs.
const nodeFaultInterval = 35 * time.Second

var (
	runs  = flag.Int("runs", 1, "Number of exceptions and of evictions to measure for each runtime.")
	limit = flag.Duration("limit", 10*time.Minute, "Maximum time to wait for training to continue after a fault.")

	faultsRegexp = regexp.MustCompile("")
)

func main() {
	flag.TextVar(faultsRegexp, "faults", faultsRegexp, "Regular expression that selects the rows to measure, such as Exception.")
	flag.Parse()
	if len(selected(exceptionWithInitializer)) > len(selected(exception)) {
		log.Fatalf("-faults is %q: it must also select %q, on which a target depends", faultsRegexp, exception.name)
	}
	if *runs < 1 {
		log.Fatalf("-runs is %d: set it to at least 1", *runs)
	}

	nodeFaults = selected(nodeFaults...)
	nodes.Names = []string{firstNode, secondNode}
	for _, f := range nodeFaults {
		nodes.Names = append(nodes.Names, f.node)
	}

	ctx := context.Background()
	build := func() error { return testbed.Build(ctx, testbed.BaseImages()) }
	os.Exit(nodes.Enter(build, func(environment nodes.Environment) int {
		if err := run(ctx, environment); err != nil {
			log.Print(err)
			return 1
		}
		return 0
	}))
}

// benchmark holds the cluster and the trials that have started.
type benchmark struct {
	cluster *nodes.Cluster
	env     *harness.Env
	dir     string
	trials  []*trial
}

func run(ctx context.Context, environment nodes.Environment) error {
	cluster, env, err := testbed.Start(ctx, environment, testbed.BaseImages())
	if err != nil {
		return err
	}
	b := &benchmark{cluster: cluster, env: env, dir: environment.Dir}

	if err := b.deployOnHealthyNodes(ctx); err != nil {
		return err
	}
	if err := b.injectSlowFaults(ctx); err != nil {
		return err
	}
	if err := b.injectQuickFaults(ctx); err != nil {
		return err
	}

	for _, t := range b.trials {
		<-t.done
		if t.err != nil {
			return fmt.Errorf("%s: %w", t, t.err)
		}
	}

	return report(os.Stdout, b.trials)
}

func (b *benchmark) deployOnHealthyNodes(ctx context.Context) error {
	if len(nodeFaults) == 0 {
		return testbed.Deploy(ctx, b.env, testbed.DeployDir())
	}

	faultyNodes := fmt.Sprintf("--selector=%s notin (%s,%s)", corev1.LabelHostname, firstNode, secondNode)
	// Each trial stands for one lost node. Kubernetes would take all of them together for an outage, and stop evicting pods.
	if out, err := b.env.TryKubectl(ctx, "label", "nodes", faultyNodes, "node.kubernetes.io/exclude-disruption="); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}

	if out, err := b.env.TryKubectl(ctx, "cordon", faultyNodes); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	if err := testbed.Deploy(ctx, b.env, testbed.DeployDir()); err != nil {
		return err
	}
	if out, err := b.env.TryKubectl(ctx, "uncordon", faultyNodes); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// injectSlowFaults injects the faults that only a timeout detects. It returns once the bundled runtime has recovered.
func (b *benchmark) injectSlowFaults(ctx context.Context) error {
	for _, f := range slices.Concat(nodeFaults, selected(hang)) {
		for _, runtime := range runtimes {
			if _, err := b.startTrial(ctx, f, runtime); err != nil {
				return err
			}
		}
	}

	if err := b.touchAll(requestHang, hang); err != nil {
		return err
	}
	for _, f := range nodeFaults {
		if err := b.touchAll(markInjected, f); err != nil {
			return err
		}
		if err := f.breakNode(b.cluster, f.node); err != nil {
			return err
		}
		time.Sleep(nodeFaultInterval)
	}

	for _, t := range b.trials {
		if t.runtime == bundled {
			<-t.done
		}
	}
	return nil
}

// touchAll creates a file for each trial of a fault.
func (b *benchmark) touchAll(file string, f *fault) error {
	var errs []error
	for _, t := range b.trials {
		if t.fault == f {
			errs = append(errs, t.touch(file))
		}
	}
	return errors.Join(errs...)
}

// injectQuickFaults measures one TrainJob at a time, because most of the time lost is CPU time for starting PyTorch.
func (b *benchmark) injectQuickFaults(ctx context.Context) error {
	for _, f := range slices.Repeat(selected(exception, exceptionWithInitializer, eviction), *runs) {
		for _, runtime := range runtimes {
			t, err := b.startTrial(ctx, f, runtime)
			if err != nil {
				return err
			}

			if f == eviction {
				err = t.evict(ctx)
			} else {
				err = t.touch(requestException)
			}
			if err != nil {
				return err
			}

			select {
			case <-t.done:
			case <-time.After(time.Minute): // It is waiting for a timeout, which needs no CPU.
			}
		}
	}

	return nil
}
