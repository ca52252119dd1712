package cli

import (
	"cmp"
	"context"
	"io"
	"slices"
	"sync"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	_ "k8s.io/client-go/plugin/pkg/client/auth" // Accept the same kubeconfigs as kubectl.
	"k8s.io/client-go/rest"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerclient "github.com/trainjob/controller/generated/clientset/versioned/typed/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/savedlogs"
	"github.com/trainjob/controller/pkg/util/undecodable"
)

// cluster holds the API clients and the selected namespace.
type cluster struct {
	namespace string
	config    *rest.Config
	trainer   trainerclient.TrainerV1alpha1Interface
	core      kubernetes.Interface
	dynamic   dynamic.Interface
	// flags holds the flags with which the user has selected the cluster.
	flags []string

	// changed is signaled when a watched object changes. It is nil unless the command is watching for changes.
	changed chan struct{}
	sources sync.Map
}

// connect returns a client for the cluster and the namespace that the flags select. It sends no request.
func (o *options) connect() (*cluster, error) { return newCluster(o.config, o.ErrOut) }

// newCluster returns a client for the cluster and the namespace that the flags select. It prints each warning once to warnings.
func newCluster(flags *genericclioptions.ConfigFlags, warnings io.Writer) (*cluster, error) {
	config, err := flags.ToRESTConfig()
	if err != nil {
		return nil, err
	}

	// Commands send requests in bursts. Avoid delays from client-side throttling.
	config.QPS = 100
	config.Burst = 200
	config.WarningHandler = rest.NewWarningWriter(warnings, rest.WarningWriterOptions{Deduplicate: true})

	c := &cluster{config: config, flags: clusterFlags(flags)}
	if c.namespace, _, err = flags.ToRawKubeConfigLoader().Namespace(); err != nil {
		return nil, err
	}
	if c.core, err = kubernetes.NewForConfig(config); err != nil {
		return nil, err
	}
	if c.dynamic, err = dynamic.NewForConfig(config); err != nil {
		return nil, err
	}

	restClient, err := undecodable.NewRESTClient(config)
	if err != nil {
		return nil, err
	}
	c.trainer = trainerclient.New(restClient)

	return c, nil
}

func clusterFlags(config *genericclioptions.ConfigFlags) []string {
	var flags []string
	if file := *config.KubeConfig; file != "" {
		flags = append(flags, "--kubeconfig="+file)
	}
	if name := *config.Context; name != "" {
		flags = append(flags, "--context="+name)
	}

	return flags
}

// scope returns the flags that select this namespace and cluster in a suggested command, quoted for a shell.
func (c *cluster) scope() string {
	return launch.Quote(slices.Concat([]string{"-n", c.namespace}, c.flags))
}

// warn prints a warning, unless it is empty, or the API server or an earlier call has reported the same one.
func (c *cluster) warn(text string) {
	const miscellaneousWarning = 299 // The only code that the handler prints.
	c.config.WarningHandler.HandleWarningHeader(miscellaneousWarning, "", text)
}

func (c *cluster) get(ctx context.Context, name string) (*trainer.TrainJob, error) {
	return get(ctx, c, "trainjobs", c.trainer.TrainJobs(c.namespace), name)
}

// getObjects reads a TrainJob and its related objects. Errors for related objects are recorded in ReadErrors.
func (c *cluster) getObjects(ctx context.Context, name string) (*inspect.Objects, error) {
	job, err := c.get(ctx, name)
	if err != nil {
		return nil, err
	}

	o := &inspect.Objects{Job: job}
	var mu sync.Mutex
	var all sync.WaitGroup
	read := func(noun string, do func() error) {
		all.Go(func() {
			if err := do(); err != nil && !apierrors.IsNotFound(err) {
				mu.Lock()
				defer mu.Unlock()
				o.ReadErrors = append(o.ReadErrors, noun+": "+describeError(err))
			}
		})
	}

	read("runtime snapshot", func() error {
		cm, err := get(ctx, c, "configmaps", c.core.CoreV1().ConfigMaps(c.namespace), runtimesnapshot.Name(name))
		if err == nil && trainjob.GetOwnership(job, cm) == trainjob.Owned {
			o.Snapshot = cm
		}
		return err
	})
	read("saved logs", func() error {
		logs, err := c.savedLogs(ctx, job)
		o.SavedLogs = logs[savedlogs.Cause].Attempts()

		return err
	})

	// The edit role need not include runtimes and Workloads, which only add detail.
	read("runtime", func() error { return ignoreForbidden(c.readRuntime(ctx, o)) })
	read("Kueue Workload", func() error { return ignoreForbidden(c.readWorkload(ctx, o)) })
	read("events", func() (err error) {
		byObject := metav1.ListOptions{FieldSelector: "involvedObject.uid=" + string(job.UID)}
		o.Events, err = list[corev1.Event](ctx, c, "events", c.core.CoreV1().Events(c.namespace), byObject)
		return err
	})

	read("Jobs", func() (err error) {
		o.Jobs, err = list[batchv1.Job](ctx, c, "jobs", c.core.BatchV1().Jobs(c.namespace), listOptionsForJobSet(name))
		return err
	})

	read("pods", func() (err error) {
		o.Pods, err = c.listPods(ctx, listOptionsForJobSet(name))
		return err
	})

	all.Wait()
	removeStaleObjects(o)
	slices.Sort(o.ReadErrors)

	return o, ctx.Err()
}

func ignoreForbidden(err error) error {
	if apierrors.IsForbidden(err) {
		return nil
	}
	return err
}

// listOptionsForJobSet selects the Jobs and pods that belong to a JobSet.
func listOptionsForJobSet(name string) metav1.ListOptions {
	return metav1.ListOptions{LabelSelector: jobset.JobSetNameKey + "=" + name}
}

// listClaims returns the claims that the controller or JobSet has created for a TrainJob, sorted by name. They only add detail, so
// it returns none after an error.
func (c *cluster) listClaims(ctx context.Context, name string) []inspect.Claim {
	client := c.core.CoreV1().PersistentVolumeClaims(c.namespace)
	found, _ := list[corev1.PersistentVolumeClaim](ctx, c, "persistentvolumeclaims", client, listOptionsForJobSet(name))

	var claims []inspect.Claim
	for _, claim := range found {
		claims = append(claims, inspect.Claim{Name: claim.Name, Retained: len(claim.OwnerReferences) == 0})
	}

	return claims
}

// listJobs returns the TrainJobs of the namespace, sorted by name.
func (c *cluster) listJobs(ctx context.Context) ([]trainer.TrainJob, error) {
	return list[trainer.TrainJob](ctx, c, "trainjobs", c.trainer.TrainJobs(c.namespace), metav1.ListOptions{})
}

// listPods returns the selected pods of the namespace, sorted by name.
func (c *cluster) listPods(ctx context.Context, options metav1.ListOptions) ([]corev1.Pod, error) {
	return list[corev1.Pod](ctx, c, "pods", c.core.CoreV1().Pods(c.namespace), options)
}

// getRuntime reads the current version of a runtime.
func (c *cluster) getRuntime(ctx context.Context, id objectID) (*runtimesnapshot.Runtime, error) {
	if id.kind == trainer.TrainingRuntimeKind {
		r, err := get(ctx, c, "trainingruntimes", c.trainer.TrainingRuntimes(id.namespace), id.name)
		if err != nil {
			return nil, err
		}
		return runtimesnapshot.FromTrainingRuntime(r), nil
	}

	r, err := get(ctx, c, "clustertrainingruntimes", c.trainer.ClusterTrainingRuntimes(), id.name)
	if err != nil {
		return nil, err
	}

	return runtimesnapshot.FromClusterTrainingRuntime(r), nil
}

func (c *cluster) readRuntime(ctx context.Context, o *inspect.Objects) (err error) {
	if kind := trainjob.RuntimeKind(o.Job); trainjob.IsBuiltInRuntimeKind(kind) {
		o.Runtime, err = c.getRuntime(ctx, objectID{kind: kind.Kind, namespace: c.namespace, name: o.Job.Spec.RuntimeRef.Name})
		o.RuntimeNotFound = apierrors.IsNotFound(err)
	}
	return err
}

// removeStaleObjects removes the Jobs and pods of earlier JobSets, which may still be terminating. They belong to an earlier
// attempt, or to an earlier TrainJob with the same name.
func removeStaleObjects(o *inspect.Objects) {
	newest := &metav1.ObjectMeta{}
	consider := func(m *metav1.ObjectMeta) {
		order := cmp.Or(m.CreationTimestamp.Compare(newest.CreationTimestamp.Time),
			cmp.Compare(trainjob.AttemptFromLabels(m.Labels), trainjob.AttemptFromLabels(newest.Labels)))
		winsTie := order == 0 && m.DeletionTimestamp == nil
		if order > 0 || winsTie {
			newest = m
		}
	}

	for i := range o.Jobs {
		consider(&o.Jobs[i].ObjectMeta)
	}

	for i := range o.Pods {
		consider(&o.Pods[i].ObjectMeta)
	}

	stale := func(m *metav1.ObjectMeta) bool {
		return m.CreationTimestamp.Before(&o.Job.CreationTimestamp) || m.Labels[jobset.JobSetUIDKey] != newest.Labels[jobset.JobSetUIDKey]
	}
	o.Pods = slices.DeleteFunc(o.Pods, func(p corev1.Pod) bool { return stale(&p.ObjectMeta) })
	o.Jobs = slices.DeleteFunc(o.Jobs, func(j batchv1.Job) bool { return stale(&j.ObjectMeta) })
}
