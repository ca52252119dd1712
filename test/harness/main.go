package harness

import (
	"context"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"

	"github.com/trainjob/controller/test/cluster"
)

// Main is the TestMain of a package of integration tests: one control plane and one
// controller for all its tests, which keep apart by namespace.
func Main(m *testing.M, options cluster.Options, env *Env, flags ...string) int {
	return MainPrepared(m, options, env, func(ctx context.Context) error {
		env.Flags = flags
		return env.StartController(ctx)
	})
}

// MainScoped is Main for a package whose tests start their controllers; see Env.Scoped.
func MainScoped(m *testing.M, options cluster.Options, env *Env, flags ...string) int {
	return MainPrepared(m, options, env, func(context.Context) error {
		env.Flags = flags
		return nil
	})
}

// MainPrepared is Main for a package that does more between the control plane's start and
// the tests; prepare starts the controller.
func MainPrepared(m *testing.M, options cluster.Options, env *Env, prepare func(context.Context) error) int {
	ctx := context.Background()
	// The controller's informers then check that nobody has written to a cached object.
	if err := os.Setenv("KUBE_CACHE_MUTATION_DETECTOR", "true"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return within(ctx, options, env, Start, func() int {
		if err := prepare(ctx); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		code := m.Run()
		if crashes, err := Crashes(env.LogFile()); err != nil || len(crashes) > 0 {
			fmt.Fprintf(os.Stderr, "the controller's log (%v):\n%s\n", err, strings.Join(crashes, "\n"))
			code = 1
		}
		if err := env.RecordRights(ctx); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
		return code
	})
}

// MainWithoutController is Main for a package whose tests need a control plane alone, as
// Start or StartBare makes it.
func MainWithoutController(m *testing.M, options cluster.Options, env *Env, start starter) int {
	return within(context.Background(), options, env, start, m.Run)
}

type starter func(context.Context, cluster.Options) (*Env, error)

// defaultParallel is how many tests of a package run at once. They wait most of the time, so the
// number of processors, which go test goes by, is too few.
const defaultParallel = 4

// Parallel lets n tests run at once, unless -parallel or an earlier call has said how many.
func Parallel(n int) {
	flag.Parse()
	set := false
	flag.Visit(func(f *flag.Flag) { set = set || f.Name == "test.parallel" })
	if !set {
		utilruntime.Must(flag.Set("test.parallel", strconv.Itoa(n)))
	}
}

// For the programs around the controller: processors are scarcer than memory, and threads that
// wake each other cost more than they gain where dozens of programs share them.
const lazyGC, oneThread = "GOGC=300", "GOMAXPROCS=1"

// within has the tests run while there is a control plane.
func within(ctx context.Context, options cluster.Options, env *Env, start starter, run func() int) int {
	Parallel(defaultParallel)
	options.Environment = append(options.Environment, lazyGC, oneThread)
	debug.SetGCPercent(300)
	started, err := start(ctx, options)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	*env = *started
	code := run()
	if err := env.Stop(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

// Size is how many objects or rounds a test takes: few, or many if TRAINJOB_LONG is set.
func Size[T any](short, long T) T {
	if os.Getenv("TRAINJOB_LONG") != "" {
		return long
	}
	return short
}
