//go:build linux

// Command upload times kubectl trainjob run on real nodes, for the scenarios upload and packages in make bench.
// For the first, its arguments are the numbers of files in the projects to generate.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/nodes"
)

const (
	namespace = metav1.NamespaceDefault
	// runTimeout limits one command.
	runTimeout = 15 * time.Minute
)

// sample is the result of one edit, in seconds.
type sample struct {
	Plugin    string
	Files     int
	FirstLine float64
	Sweep     float64
}

// benchmark holds the flags and the cluster.
type benchmark struct {
	out  string
	runs int
	// packages selects that scenario.
	packages bool
	// plugins holds NAME=PATH for each build to measure.
	plugins []string
	env     *harness.Env
}

func main() {
	b := &benchmark{}
	flag.StringVar(&b.out, "out", "upload.json", "File for the results.")
	flag.IntVar(&b.runs, "runs", 1, "Number of edits of each project, for each plugin.")
	flag.BoolVar(&b.packages, "packages", false, "Measure a requirements file instead of large projects.")
	flag.Func("plugin", "Build of kubectl-trainjob, as NAME=PATH. Can be repeated.", func(value string) error {
		b.plugins = append(b.plugins, value)
		return nil
	})
	flag.Parse()

	ctx := context.Background()
	build := func() error { return testbed.Build(ctx, testbed.BaseImages()) }
	os.Exit(nodes.Enter(build, func(environment nodes.Environment) int {
		if err := b.run(ctx, environment); err != nil {
			log.Print(err)
			return 1
		}
		return 0
	}))
}

func (b *benchmark) run(ctx context.Context, environment nodes.Environment) error {
	shared := filepath.Join(environment.Dir, "shared")
	err := b.startCluster(ctx, environment, shared)
	if err != nil {
		return err
	}

	var samples any
	if b.packages {
		samples, err = b.measurePackages(ctx, filepath.Join(environment.Dir, "project"), shared)
	} else {
		samples, err = b.measureUploads(ctx, environment)
	}
	if err != nil {
		return err
	}

	data, err := json.Marshal(samples)
	if err != nil {
		return err
	}

	return os.WriteFile(b.out, data, 0o644)
}

func (b *benchmark) measureUploads(ctx context.Context, environment nodes.Environment) ([]sample, error) {
	var samples []sample
	for _, arg := range flag.Args() {
		files, err := strconv.Atoi(arg)
		if err != nil {
			return nil, err
		}

		dir := filepath.Join(environment.Dir, "project-"+arg)
		if err := generateProject(ctx, dir, files); err != nil {
			return nil, err
		}

		for _, plugin := range slices.Repeat(b.plugins, b.runs) {
			name, binary, _ := strings.Cut(plugin, "=")
			s := sample{Plugin: name, Files: files}
			if err := b.measure(ctx, binary, dir, &s); err != nil {
				return nil, fmt.Errorf("%s with %d files: %w", name, files, err)
			}

			log.Printf("%+v", s)
			samples = append(samples, s)
		}
	}

	return samples, nil
}

// startCluster deploys the controller, and creates a runtime and a claim.
func (b *benchmark) startCluster(ctx context.Context, environment nodes.Environment, shared string) (err error) {
	if _, b.env, err = testbed.Start(ctx, environment, testbed.BaseImages()); err != nil {
		return err
	}
	if err := testbed.Deploy(ctx, b.env, testbed.DeployDir()); err != nil {
		return err
	}

	_, spec := testbed.Example("torch")
	testbed.MountShared(&spec, shared)
	runtime := &trainer.TrainingRuntime{ObjectMeta: metav1.ObjectMeta{Name: "torch-distributed"}, Spec: spec}
	_, err = b.env.Trainer.TrainerV1alpha1().TrainingRuntimes(namespace).Create(ctx, runtime, metav1.CreateOptions{})

	claim := filepath.Join(shared, "results")

	return errors.Join(err, os.MkdirAll(claim, 0o755), testbed.CreateHostClaim(ctx, b.env, namespace, "results", claim))
}

// measure edits a project, runs it to its end, and submits it once more.
func (b *benchmark) measure(ctx context.Context, plugin, dir string, s *sample) (err error) {
	line := rand.Text()
	if err := os.WriteFile(filepath.Join(dir, "train.py"), fmt.Appendf(nil, "print(%q)\n", line), 0o644); err != nil {
		return err
	}

	// Without torchrun, the start of PyTorch does not hide the difference.
	program := []string{"--", "python", "train.py"}
	run := []string{"run", "--dir", dir, "--workdir=results", "--nodes=1"}
	if s.FirstLine, err = b.timeUntil(ctx, line, plugin, slices.Concat(run, program)...); err != nil {
		return err
	}

	further := "further-" + strings.ToLower(line[:8])
	if s.Sweep, err = b.timeUntil(ctx, "created", plugin, slices.Concat(run, []string{"--detach", "--name", further}, program)...); err != nil {
		return err
	}

	_, err = b.timeUntil(ctx, line, plugin, "logs", "--follow", further)

	return err
}

// timeUntil runs a command, which must succeed, and returns the seconds until its standard output has a text.
func (b *benchmark) timeUntil(ctx context.Context, text, plugin string, args ...string) (seconds float64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()

	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, plugin, args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+b.env.Cluster.Kubeconfig())
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return 0, err
	}

	start := time.Now()
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		if seconds == 0 && strings.Contains(lines.Text(), text) {
			seconds = time.Since(start).Seconds()
		}
	}

	if err := cmd.Wait(); err != nil || seconds == 0 {
		return 0, fmt.Errorf("%q did not succeed with the output %q (error: %v):\n%s", args, text, err, &stderr)
	}

	return seconds, nil
}
