package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/kubernetes"
	jobsetversioned "sigs.k8s.io/jobset/client-go/clientset/versioned"

	"github.com/trainjob/controller/generated/clientset/versioned"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// systemNamespace is the default namespace of the leader election Lease.
const systemNamespace = "trainjob-system"

// environment holds a control plane and the benchmark's clients, which are not rate limited.
type environment struct {
	bench   *bench
	cluster *cluster.Cluster
	core    kubernetes.Interface
	trainer versioned.Interface
	jobSet  jobsetversioned.Interface

	// observer records watch events.
	observer *observer
	stop     func()
	// namespaceCount is the number of namespaces created so far.
	namespaceCount int
}

// setupEnvironment returns an empty control plane with the given components and no TrainJob controller.
func (b *bench) setupEnvironment(ctx context.Context, options cluster.Options) (*environment, error) {
	env, err := b.newEnvironment(ctx, options)
	if err != nil {
		return nil, err
	}
	if err := env.watch(ctx, fields.Everything()); err != nil {
		return nil, errors.Join(err, env.close())
	}
	return env, nil
}

func (b *bench) newEnvironment(ctx context.Context, options cluster.Options) (*environment, error) {
	options.JobSetCRD, options.AuditLog = true, true
	options.StreamingLists = true
	options.SourceDir = harness.SourceDir()
	if options.CRDDirs == nil {
		options.CRDDirs = []string{filepath.Join(options.SourceDir, "artifacts", "crds")}
	}
	c, err := cluster.Start(ctx, options)
	if err != nil {
		return nil, err
	}
	env := &environment{bench: b, cluster: c, stop: func() {}}
	config := c.RESTConfig()
	config.DisableCompression = true
	var errs [5]error
	env.core, errs[0] = kubernetes.NewForConfig(config)
	env.trainer, errs[1] = versioned.NewForConfig(config)
	env.jobSet, errs[2] = jobsetversioned.NewForConfig(config)
	if err := errors.Join(errs[:]...); err == nil {
		errs[3] = env.createRuntimes(ctx)
		errs[4] = env.createNamespace(ctx, systemNamespace)
	}
	if err := errors.Join(errs[:]...); err != nil {
		return nil, errors.Join(err, c.Stop())
	}
	return env, nil
}

// close stops the watches and the control plane.
func (env *environment) close() error {
	env.stop()
	return env.cluster.Stop()
}

// newNamespace creates a namespace with a unique name.
func (env *environment) newNamespace(ctx context.Context) (string, error) {
	env.namespaceCount++
	name := fmt.Sprintf("bench-%d", env.namespaceCount)
	return name, env.createNamespace(ctx, name)
}

func (env *environment) createNamespace(ctx context.Context, name string) error {
	_, err := env.core.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{})
	if err != nil {
		return fmt.Errorf("failed to create namespace %s: %w", name, err)
	}
	return nil
}

// kubeconfig writes a cluster-admin kubeconfig for user and returns its path. The user name identifies the
// client's requests in the audit log.
func (env *environment) kubeconfig(user string) (string, error) {
	dir, err := os.MkdirTemp(env.bench.dir, "kubeconfig-")
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "config")
	return path, env.cluster.WriteKubeconfig(path, user, "system:masters")
}

// stallTimeout is how long the benchmark waits without progress before it fails.
const stallTimeout = 3 * time.Minute

// waitFor polls until remaining returns 0. Because machines differ in speed, it has no overall
// timeout. It fails if the count does not change for stallTimeout.
func waitFor(ctx context.Context, what string, remaining func() int) error {
	last, since := -1, time.Now()
	for {
		left := remaining()
		if left == 0 {
			return nil
		}
		if left != last {
			last, since = left, time.Now()
		}
		if time.Since(since) > stallTimeout {
			return fmt.Errorf("timed out waiting for %s: %d remaining, no progress for %v", what, left, stallTimeout)
		}
		if err := sleep(ctx, 5*time.Millisecond); err != nil {
			return fmt.Errorf("failed to wait for %s (%d remaining): %w", what, left, err)
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
