package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"k8s.io/client-go/rest"
)

// startTimeout is the maximum time to wait for a component to become ready. It is long enough for a heavily loaded machine.
const startTimeout = 3 * time.Minute

// Cluster is a running control plane.
type Cluster struct {
	opts      Options
	dir       string
	temporary bool // whether Stop removes dir
	bin       Binaries
	ca        *certificateAuthority
	admin     *rest.Config
	probe     *http.Client
	// kueueCRDPort is the conversion webhook port in the installed Kueue CRDs, or 0 if they are not installed.
	kueueCRDPort int
	// kueueRequiresQueue is Kueue's manageJobsWithoutQueueName.
	kueueRequiresQueue bool

	mu        sync.Mutex
	complete  bool // whether the initial startup has finished
	ports     map[string]int
	processes map[Component]*process
}

// Start calls Prepare, starts the components and waits until all are ready. On failure, it
// stops them and returns an error that includes the end of the failed component's log.
func Start(ctx context.Context, opts Options) (*Cluster, error) {
	opts, err := opts.complete()
	if err != nil {
		return nil, err
	}
	bin, err := Prepare(ctx, opts)
	if err != nil {
		return nil, err
	}
	if opts.PreferGangScheduling && bin.Prebuilt == "" && versionOverridesFromEnv().kubernetes == "" {
		gang := WithGangScheduling()
		opts.FeatureGates, opts.RuntimeConfig = gang.FeatureGates, gang.RuntimeConfig
	}
	c, err := create(opts, bin)
	if err != nil {
		return nil, err
	}
	if err := c.start(ctx); err != nil {
		return nil, errors.Join(err, c.Stop())
	}
	return c, nil
}

// create sets up the directory and keys for a new cluster.
func create(opts Options, bin Binaries) (*Cluster, error) {
	c := &Cluster{
		opts: opts, dir: opts.Dir, bin: bin,
		ports: map[string]int{}, processes: map[Component]*process{},
	}
	if c.dir == "" {
		dir, err := os.MkdirTemp("", "trainjob-cluster-")
		if err != nil {
			return nil, fmt.Errorf("failed to create the cluster directory: %w", err)
		}
		c.dir, c.temporary = dir, true
	}
	if _, err := os.Stat(c.path(stateFile)); err == nil {
		return nil, fmt.Errorf("%s already contains a cluster: use Load, or stop it and remove the directory", c.dir)
	}
	if err := os.MkdirAll(c.path("logs"), 0o755); err != nil {
		return nil, fmt.Errorf("failed to create the cluster directory: %w", err)
	}
	ca, err := createPKI(c.path("pki"), opts)
	if err != nil {
		return nil, err
	}
	c.ca = ca
	return c, nil
}

// start starts etcd, then the API server, and then the remaining components in parallel.
func (c *Cluster) start(ctx context.Context) error {
	credentials, err := c.ca.client(adminUser, adminGroup)
	if err != nil {
		return err
	}
	c.admin = restConfig("", c.ca.pem, credentials)
	if c.probe, err = newProbeClient(c.ca, c.admin); err != nil {
		return err
	}
	names := c.opts.components()
	for _, name := range names[:2] {
		if err := c.startAndLogDuration(ctx, name); err != nil {
			return err
		}
	}
	c.admin.Host = c.server()
	data, err := kubeconfig(c.server(), c.ca.pem, adminUser, credentials)
	if err != nil {
		return err
	}
	if err := writeFile(c.Kubeconfig(), data, 0o600); err != nil {
		return err
	}
	if err := c.installConfiguredCRDs(ctx); err != nil {
		return err
	}
	if c.opts.Kustomization != "" {
		if err := c.applyKustomization(ctx); err != nil {
			return err
		}
	}
	if c.opts.Kwok {
		if err := c.createNodes(ctx); err != nil {
			return err
		}
	}
	if err := c.startParallel(ctx, names[2:]); err != nil {
		return err
	}
	if c.opts.JobSetController {
		if err := c.SetJobSetWebhooks(ctx, true); err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.complete = true
	return c.saveLocked()
}

func (c *Cluster) startParallel(ctx context.Context, names []Component) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make(chan error)
	for _, name := range names {
		go func() { errs <- c.startAndLogDuration(ctx, name) }()
	}
	var first error
	for range names {
		if err := <-errs; err != nil && first == nil {
			// Keep the first error. Subsequent errors only report "context canceled".
			first = err
			cancel()
		}
	}
	return first
}

func (c *Cluster) startAndLogDuration(ctx context.Context, name Component) error {
	begin := time.Now()
	if err := c.StartComponent(ctx, name); err != nil {
		return err
	}
	fmt.Fprintf(c.opts.Out, "cluster: %s ready in %.1fs\n", name, time.Since(begin).Seconds())
	return nil
}

// StartComponent starts an enabled component if it is not running, and waits until it is ready.
// A restarted component reuses its ports, because other components refer to them.
func (c *Cluster) StartComponent(ctx context.Context, name Component) error {
	if !slices.Contains(c.opts.components(), name) {
		return fmt.Errorf("component %s is not enabled in Options", name)
	}
	if c.isComponentRunning(name) {
		return nil
	}
	if err := c.startWithRetry(ctx, name, definitions[name]); err != nil {
		return fmt.Errorf("failed to start %s: %w", name, err)
	}
	return nil
}

// startWithRetry starts a component, retrying with new ports if another process binds one of them first.
func (c *Cluster) startWithRetry(ctx context.Context, name Component, def definition) error {
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout, fmt.Errorf("not ready within %s", startTimeout))
	defer cancel()
	known := len(def.ports) > 0 && c.port(def.ports[0]) != 0
	return poll(ctx, 100*time.Millisecond, func(ctx context.Context) (bool, error) {
		if !known {
			if err := c.choosePorts(def.ports); err != nil {
				return false, err
			}
		}
		err := c.launch(ctx, name, def)
		if errors.Is(err, errPortInUse) {
			return false, nil
		}
		return err == nil, err
	})
}

// launch makes one attempt to start a component.
func (c *Cluster) launch(ctx context.Context, name Component, def definition) error {
	if def.user != "" {
		if err := c.WriteKubeconfig(c.kubeconfigPath(name), def.user, def.groups...); err != nil {
			return err
		}
	}
	if def.prepare != nil {
		if err := def.prepare(ctx, c); err != nil {
			return err
		}
	}
	p, err := startProcess(c.bin.Path(name), def.args(c), c.environment(), c.dir, c.LogFile(name), c.opts.Persistent)
	if err != nil {
		return err
	}
	if err := c.recordProcess(name, p); err != nil {
		return errors.Join(err, p.kill())
	}
	if err := c.waitForReady(ctx, name, def, p); err != nil {
		return errors.Join(err, p.kill(), c.recordProcess(name, nil))
	}
	return nil
}

// waitForReady waits until the component becomes ready or exits, or until ctx is done.
func (c *Cluster) waitForReady(ctx context.Context, name Component, def definition, p *process) error {
	var readyErr error
	err := poll(ctx, 50*time.Millisecond, func(ctx context.Context) (bool, error) {
		readyErr = def.ready(ctx, c)
		switch {
		case errors.Is(readyErr, errPortInUse):
			return false, readyErr
		case !p.isAlive():
			log := tail(c.LogFile(name), p.logStart)
			if isPortConflict(log) {
				return false, errPortInUse
			}
			return false, fmt.Errorf("%s exited during startup; log tail:\n%s", name, log)
		}
		return readyErr == nil, nil
	})
	// Include the log on timeout, but not on cancellation.
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("%s did not become ready: %w (last error: %v); log tail:\n%s", name, err, readyErr, tail(c.LogFile(name), p.logStart))
	}
	return err
}

// SetFeatureGates replaces Options.FeatureGates and Options.RuntimeConfig, and restarts kube-apiserver,
// kube-controller-manager and kube-scheduler if they are running. It returns when they are ready.
func (c *Cluster) SetFeatureGates(ctx context.Context, gates, runtimeConfig map[string]bool) error {
	restarted := []Component{APIServer, ControllerManager, Scheduler}
	restarted = slices.DeleteFunc(restarted, func(name Component) bool { return !c.isComponentRunning(name) })
	for _, name := range slices.Backward(restarted) {
		if err := c.StopComponent(name); err != nil {
			return err
		}
	}
	c.opts.FeatureGates, c.opts.RuntimeConfig = gates, runtimeConfig
	for _, name := range restarted {
		if err := c.StartComponent(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// SetControllerManagerFlags replaces Options.ControllerManagerFlags, and restarts kube-controller-manager. It returns
// when that is ready.
func (c *Cluster) SetControllerManagerFlags(ctx context.Context, flags []string) error {
	if err := c.StopComponent(ControllerManager); err != nil {
		return err
	}
	c.opts.ControllerManagerFlags = flags
	return c.StartComponent(ctx, ControllerManager)
}

// StopComponent kills a component, simulating a crash. While the JobSet controller is stopped, its webhooks
// block the creation of JobSets and pods. See SetJobSetWebhooks.
func (c *Cluster) StopComponent(name Component) error {
	c.mu.Lock()
	p := c.processes[name]
	c.mu.Unlock()
	if p == nil {
		return nil
	}
	if err := p.kill(); err != nil {
		return err
	}
	return c.recordProcess(name, nil)
}

// Stop kills all components in reverse startup order, because the API server hangs without etcd. It removes
// the cluster directory if it is temporary.
func (c *Cluster) Stop() error {
	var errs []error
	for _, name := range slices.Backward(c.opts.components()) {
		errs = append(errs, c.StopComponent(name))
	}
	if c.temporary {
		errs = append(errs, os.RemoveAll(c.dir))
	}
	return errors.Join(errs...)
}

// Kubeconfig returns the path of the administrator's kubeconfig. The file is self-contained and can be copied.
func (c *Cluster) Kubeconfig() string { return c.path("kubeconfig") }

// Binaries returns the location of the cluster's binaries.
func (c *Cluster) Binaries() Binaries { return c.bin }

// Dir returns the cluster directory.
func (c *Cluster) Dir() string { return c.dir }

// Pids returns the process IDs of the running components.
func (c *Cluster) Pids() map[Component]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	pids := map[Component]int{}
	for name, p := range c.processes {
		pids[name] = p.pid
	}
	return pids
}

func (c *Cluster) isComponentRunning(name Component) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.processes[name]
	return p != nil && p.isAlive()
}

func (c *Cluster) port(name string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ports[name]
}

func (c *Cluster) choosePorts(names []string) error {
	ports, err := FreePorts(len(names))
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, name := range names {
		c.ports[name] = ports[i]
	}
	return nil
}

// recordProcess sets a component's process, or clears it if p is nil. It saves the state so that the cluster can
// be cleaned up even if this process is killed during startup.
func (c *Cluster) recordProcess(name Component, p *process) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p == nil {
		delete(c.processes, name)
	} else {
		c.processes[name] = p
	}
	return c.saveLocked()
}

// saveLocked writes the state file. The caller must hold c.mu.
func (c *Cluster) saveLocked() error {
	return saveState(c.path(stateFile), state{
		Options: c.opts, Binaries: c.bin, Ports: c.ports, Processes: recordsFromProcesses(c.processes), Complete: c.complete,
	})
}
