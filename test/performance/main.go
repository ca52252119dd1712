package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"k8s.io/klog/v2"

	"github.com/trainjob/controller/test/util/cluster"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	o, err := parseOptions(os.Args[1:])
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err == nil {
		var r *results
		if r, err = run(ctx, o, os.Stderr); r != nil {
			r.printTable(os.Stdout)
			err = errors.Join(err, r.checkTargets(os.Stdout))
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// bench holds the state of one benchmark run.
type bench struct {
	options *options
	results *results
	logf    func(format string, args ...any)
	// controllers lists the controllers to measure: this build and, optionally, a previous build and other implementations.
	controllers []command
	dir         string
}

// run runs the selected scenarios. It continues after a failure, and returns the partial results together with
// all errors.
func run(ctx context.Context, o *options, out *os.File) (_ *results, err error) {
	discardLogs()
	b := &bench{options: o, results: newResults()}
	start := time.Now()
	b.logf = func(format string, args ...any) {
		fmt.Fprintf(out, "bench: %4.0fs  %s\n", time.Since(start).Seconds(), fmt.Sprintf(format, args...))
	}
	if b.dir, err = os.MkdirTemp("", "trainjob-bench-"); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(b.dir)) }()
	if err := b.prepare(ctx); err != nil {
		return nil, err
	}
	measure := map[string]func(context.Context) error{
		"life":      b.runLifeScenario,
		"queued":    b.runQueuedScenario,
		"scale":     b.runScaleScenario,
		"pods":      b.runPodsScenario,
		"neighbors": b.runNeighborsScenario,
		"large":     b.runLargeScenario,
		"plugin":    b.runPluginScenario,
		"upload":    b.runUploadScenario,
		"packages":  b.runPackagesScenario,
		"history":   b.runHistoryScenario,
		"usage":     b.runUsageScenario,
	}
	var errs []error
	for _, name := range o.scenarios {
		if err := measure[name](ctx); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
		}
		if ctx.Err() != nil {
			return b.results, context.Cause(ctx)
		}
		if err := b.results.write(o.out); err != nil { // save after each scenario in case the run is interrupted
			return b.results, errors.Join(append(errs, err)...)
		}
	}
	return b.results, errors.Join(errs...)
}

// discardLogs silences client-go, which logs connection errors whenever a control plane stops.
func discardLogs() {
	var flags flag.FlagSet
	klog.InitFlags(&flags)
	for name, value := range map[string]string{"logtostderr": "false", "stderrthreshold": "FATAL"} {
		_ = flags.Set(name, value) // cannot fail, because klog registers both flags
	}
	klog.SetOutput(io.Discard)
}

// prepare builds the controller and sets up the list of controllers to measure.
func (b *bench) prepare(ctx context.Context) error {
	var err error
	b.controllers, err = controllerCommands(ctx, b.options, b.dir)
	b.controllers = append(b.controllers, b.options.peers...)
	return err
}

// forEachController runs one scenario for the baseline, if any, and then for every controller, and repeats that -runs
// times. Each run gets a new control plane with the given components. A failure does not stop the remaining runs.
func (b *bench) forEachController(
	ctx context.Context,
	components cluster.Options,
	limit func(context.Context, *environment) error,
	controller func(context.Context, *environment, command) error,
) error {
	var errs []error
	runOne := func(name string, measure func(*environment) error) {
		if ctx.Err() != nil {
			return
		}
		options := components
		if isPeer(name) && b.options.peerCRDs != "" {
			options.CRDDirs = []string{b.options.peerCRDs}
		}
		env, err := b.setupEnvironment(ctx, options)
		if err == nil {
			err = errors.Join(measure(env), env.close())
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
		}
	}
	for run := range b.options.runs {
		if run > 0 {
			b.logf("run %d of %d", run+1, b.options.runs)
		}
		if limit != nil && b.options.limit {
			runOne(baselineName, func(env *environment) error { return limit(ctx, env) })
		}
		for _, c := range b.controllers {
			runOne(c.name, func(env *environment) error { return controller(ctx, env, c) })
		}
	}
	return errors.Join(errs...)
}
