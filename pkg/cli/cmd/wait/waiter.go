package wait

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/watch"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/cmdutil"
	"github.com/trainjob/controller/pkg/cli/describe"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/undecodable"
)

const (
	// retryInterval is short and constant, because a TTL can delete a TrainJob soon after an outage.
	retryInterval = time.Second
	// maxListedNames is the maximum number of TrainJobs that a message names.
	maxListedNames = 10
)

// waiter prints the results of a fixed set of TrainJobs.
//
// It reads every watch event, instead of the latest state in a cache: a TrainJob with a TTL of 0 is
// deleted as soon as it has finished.
type waiter struct {
	*cmdutil.Options
	client   *cluster.Client
	selector *cmdutil.Selector
	names    sets.Set[string]

	// unfinished holds the TrainJobs without a result, by name. It is nil until they have been listed.
	unfinished map[string]*trainer.TrainJob
	// resourceVersion is where the next watch starts, or "" if the TrainJobs must be listed first.
	resourceVersion string
	// failed is true if a result is not Complete.
	failed bool

	retrier cluster.Retrier
	// warned is true from a warning until the next watch starts.
	warned bool
}

func newWaiter(o *cmdutil.Options, c *cluster.Client, selector *cmdutil.Selector, args []string) *waiter {
	w := &waiter{Options: o, client: c, selector: selector, names: sets.New[string]()}
	for _, arg := range args {
		w.names.Insert(cmdutil.ParseJobName(arg))
	}

	return w
}

// wait returns nil when every TrainJob has a result.
func (w *waiter) wait(ctx context.Context) error {
	for {
		err := w.listAndWatch(ctx)
		switch {
		case w.unfinished != nil && len(w.unfinished) == 0:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case apierrors.IsResourceExpired(err) || apierrors.IsGone(err):
			w.resourceVersion = ""
		case err == nil: // The API server ends every watch after a while.
		case !w.retrier.ShouldRetry(err):
			return err
		case !w.warned:
			w.Stderr.Printf("Warning: %s; retrying\n", cmdutil.ErrorWithHint(err))
			w.warned = true
		}

		select {
		case <-ctx.Done():
		case <-time.After(retryInterval):
		}
	}
}

// listOptions selects at least the TrainJobs to wait for. It has no label selector, with which a
// TrainJob that loses its label would seem to be deleted.
func (w *waiter) listOptions() metav1.ListOptions {
	if len(w.names) != 1 {
		return metav1.ListOptions{}
	}

	return metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector("metadata.name", sets.List(w.names)[0]).String()}
}

// listAndWatch handles changes until every TrainJob has a result or the watch ends. The next call
// continues after the last change, so that it receives those that happen in between.
func (w *waiter) listAndWatch(ctx context.Context) error {
	if w.resourceVersion == "" {
		if err := w.list(ctx); err != nil || len(w.unfinished) == 0 {
			return err
		}
	}

	options := w.listOptions()
	options.ResourceVersion = w.resourceVersion
	options.AllowWatchBookmarks = true
	changes, err := w.client.Trainer.TrainJobs(w.client.Namespace).Watch(ctx, options)
	if err != nil {
		return err
	}
	defer changes.Stop()

	w.retrier.RecordSuccess()
	w.warned = false

	for change := range changes.ResultChan() {
		job, ok := change.Object.(*trainer.TrainJob)
		if !ok {
			return apierrors.FromObject(change.Object)
		}

		w.resourceVersion = job.ResourceVersion
		w.update(job)
		if change.Type == watch.Deleted && w.isAwaited(job) {
			w.printUnknown(job.Name, "it was deleted before it finished")
		}
		if len(w.unfinished) == 0 {
			break
		}
	}

	return nil
}

// list handles the current state of the TrainJobs. The first list determines which ones to wait for.
func (w *waiter) list(ctx context.Context) error {
	isFirst := w.unfinished == nil

	var list *trainer.TrainJobList
	var err error
	if isFirst && w.selector.IsSet() {
		list, err = w.selector.List(ctx, w.client)
	} else {
		list, err = w.client.Trainer.TrainJobs(w.client.Namespace).List(ctx, w.listOptions())
	}
	if err != nil {
		return err
	}

	if isFirst {
		w.choose(list.Items)
	}

	vanished := sets.KeySet(w.unfinished)
	for i := range list.Items {
		if job := &list.Items[i]; w.isAwaited(job) {
			vanished.Delete(job.Name)
			w.update(job)
		}
	}
	for _, name := range sets.List(vanished) {
		w.printUnknown(name, fmt.Sprintf(`it was deleted while the connection was lost. A history server may have its result: `+
			`run "kubectl trainjob history %s %s"`, name, w.client.Scope()))
	}

	if isFirst && len(w.unfinished) > 0 {
		w.Stderr.Printf("Waiting for %s\n", w.describeUnfinished())
	}
	w.resourceVersion = list.ResourceVersion

	return nil
}

// choose sets the TrainJobs to wait for, and prints an error for each name that is not among jobs.
func (w *waiter) choose(jobs []trainer.TrainJob) {
	w.unfinished = map[string]*trainer.TrainJob{}
	for i := range jobs {
		if w.selector.IsSet() || w.names.Has(jobs[i].Name) {
			w.unfinished[jobs[i].Name] = &jobs[i]
		}
	}

	for _, name := range sets.List(w.names.Difference(sets.KeySet(w.unfinished))) {
		notFound := apierrors.NewNotFound(trainer.SchemeGroupVersion.WithResource("trainjobs").GroupResource(), name)
		cmdutil.PrintError(w.ErrOut, fmt.Errorf("%w in namespace %q", notFound, w.client.Namespace))
		w.failed = true
	}
}

// isAwaited reports whether job has no result yet. A later TrainJob with the same name is another run.
func (w *waiter) isAwaited(job *trainer.TrainJob) bool {
	awaited := w.unfinished[job.Name]

	return awaited != nil && awaited.UID == job.UID
}

// update records a version of a TrainJob, and prints its result if it has one.
func (w *waiter) update(job *trainer.TrainJob) {
	if !w.isAwaited(job) {
		return
	}
	if err := undecodable.Err(job); err != nil {
		w.printUnknown(job.Name, err.Error())
		return
	}

	result := trainjob.TerminalState(job)
	if result == "" {
		w.unfinished[job.Name] = job
		return
	}

	cause := describe.Cause(inspect.NewStatus(&inspect.Objects{TrainJob: job}, time.Now()))
	w.printResult(job.Name, result, cause)
}

func (w *waiter) printUnknown(name, cause string) { w.printResult(name, "Unknown", cause) }

func (w *waiter) printResult(name string, result trainer.TrainJobState, cause string) {
	w.Stdout.Printf("%s %s%s\n", name, result, output.TextIf(cause != "", ": "+output.CollapseWhitespace(cause)))
	delete(w.unfinished, name)
	if result != trainer.TrainJobComplete {
		w.failed = true
	}
}

// describeUnfinished returns, for example, "2 TrainJobs: a (Running), b (Suspended)".
func (w *waiter) describeUnfinished() string {
	if w.unfinished == nil {
		return "the API server"
	}

	var parts []string
	for _, name := range slices.Sorted(maps.Keys(w.unfinished)) {
		if len(parts) == maxListedNames {
			parts = append(parts, "...")
			break
		}
		parts = append(parts, fmt.Sprintf("%s (%s)", name, inspect.GetState(w.unfinished[name])))
	}

	return output.Pluralize(len(w.unfinished), "TrainJob") + ": " + strings.Join(parts, ", ")
}
