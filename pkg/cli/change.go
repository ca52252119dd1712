package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
)

const fieldManager = "kubectl-trainjob"

func newSuspendCommand(o *options) *cobra.Command {
	return o.setupJobCommand(&cobra.Command{
		Use:   "suspend NAME",
		Short: "Suspend a TrainJob",
		Long: `Suspend a TrainJob by setting spec.suspend to true.

Suspending a TrainJob deletes its pods. When the TrainJob is resumed, training restarts in new
pods. To preserve progress, the training code must save and load checkpoints.`,
		Example: `  # Suspend the TrainJob bert
  kubectl trainjob suspend bert`,
	}, func(ctx context.Context, c *cluster, name string) error { return o.setSuspend(ctx, c, name, true) })
}

func newResumeCommand(o *options) *cobra.Command {
	return o.setupJobCommand(&cobra.Command{
		Use:   "resume NAME",
		Short: "Resume a suspended TrainJob",
		Long: `Resume a suspended TrainJob by setting spec.suspend to false.

If Kueue manages the TrainJob, it may suspend the TrainJob again.`,
		Example: `  # Resume the TrainJob bert
  kubectl trainjob resume bert`,
	}, func(ctx context.Context, c *cluster, name string) error { return o.setSuspend(ctx, c, name, false) })
}

func (o *options) setSuspend(ctx context.Context, c *cluster, name string, suspend bool) error {
	job, err := c.get(ctx, name)
	if err != nil {
		return err
	}
	operation := map[bool]string{true: "suspended", false: "resumed"}[suspend]
	switch {
	case trainjob.IsFinished(job):
		return fmt.Errorf("TrainJob %s/%s is %s and cannot be %s: use \"kubectl trainjob rerun\" to run it again",
			job.Namespace, name, trainjob.TerminalState(job), operation)
	case trainjob.IsSuspended(job) == suspend:
		operation = "already " + operation
	default:
		patch := fmt.Appendf(nil, `{"spec":{"suspend":%t}}`, suspend)
		_, err := c.trainer.TrainJobs(c.namespace).Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: fieldManager})
		if err != nil {
			return err
		}
	}
	if queue := job.Labels[trainer.LabelKueueQueueName]; queue != "" {
		fmt.Fprintf(o.ErrOut, "Warning: this TrainJob is managed by Kueue (queue %q), which may override spec.suspend\n", queue)
	}
	_, err = fmt.Fprintf(o.Out, "trainjob.%s/%s %s\n", trainer.GroupName, name, operation)
	return err
}

func newRerunCommand(o *options) *cobra.Command {
	var name, dryRun, output string
	var keep []string
	cmd := o.setupJobCommand(&cobra.Command{
		Use:   "rerun NAME",
		Short: "Create a new TrainJob from an existing one",
		Long: `Create a new TrainJob with the spec of an existing one and the current version of its runtime.

Fields that are managed by other controllers are not copied. These include owner references,
finalizers, spec fields set by Kueue, and prefixed labels and annotations (for example, from
Argo CD, Flux or Helm). Kueue's queue and priority settings are copied. To copy other
prefixed keys, use --keep.`,
		Example: `  # Run the TrainJob bert again, as bert-2
  kubectl trainjob rerun bert

  # Also copy labels and annotations with the prefix example.com/
  kubectl trainjob rerun bert --keep=example.com/

  # Print the new TrainJob without creating it
  kubectl trainjob rerun bert --name=bert-large --dry-run=client -o yaml`,
	}, func(ctx context.Context, c *cluster, old string) error {
		if dryRun != "none" && dryRun != "client" {
			return fmt.Errorf(`invalid --dry-run value %q: must be "none" or "client"`, dryRun)
		}
		if output != "" && dryRun == "none" {
			return fmt.Errorf("--output=%s requires --dry-run=client", output)
		}
		job, err := c.get(ctx, old)
		if err != nil {
			return err
		}
		newJob, omitted := copyForRerun(job, keep)
		if len(omitted) > 0 {
			fmt.Fprintf(o.ErrOut, "Warning: labels and annotations not copied (use --keep to copy them): %s\n", strings.Join(omitted, ", "))
		}
		for n := 2; ; n++ {
			newJob.Name = cmp.Or(name, nextName(old, n))
			if dryRun == "client" {
				return printAs(o.Out, cmp.Or(textIf(output != "text", output), "yaml"), newJob, nil)
			}
			_, err = c.trainer.TrainJobs(c.namespace).Create(ctx, newJob, metav1.CreateOptions{FieldManager: fieldManager})
			if err == nil {
				_, err = fmt.Fprintf(o.Out, "trainjob.%s/%s created\n", trainer.GroupName, newJob.Name)
			}
			if !apierrors.IsAlreadyExists(err) || name != "" || n > maxNameAttempts {
				return err
			}
		}
	})
	cmd.Flags().StringSliceVar(&keep, "keep", nil, "Label or annotation key to copy, or a key prefix that ends in a slash. Can be repeated.")
	cmd.Flags().StringVar(&name, "name", "", "Name of the new TrainJob. Defaults to the existing name with the next unused numeric suffix.")
	cmd.Flags().StringVar(&dryRun, "dry-run", "none", `Must be "none" or "client". If client, print the TrainJob without creating it.`)
	cmd.Flags().Lookup("dry-run").NoOptDefVal = "client"
	cmd.Flags().StringVarP(&output, "output", "o", "", outputUsage)
	return cmd
}

// kueueKeyPrefixes lists the prefixes of the Kueue labels and annotations that users can set.
var kueueKeyPrefixes = []string{
	trainer.LabelKueueQueueName, "kueue.x-k8s.io/priority-class", "kueue.x-k8s.io/max-exec-time-seconds", "provreq.kueue.x-k8s.io/",
}

// copyForRerun returns a new TrainJob with the user-specified fields of an existing TrainJob. It also returns the omitted
// label and annotation keys. Keys added by controllers are always prefixed, and the prefixes are not known in advance, so a
// prefixed key is copied only if it is listed in keep or kueueKeyPrefixes.
func copyForRerun(old *trainer.TrainJob, keep []string) (*trainer.TrainJob, []string) {
	job := &trainer.TrainJob{Spec: *old.Spec.DeepCopy()}
	job.APIVersion, job.Kind = trainer.SchemeGroupVersion.String(), trainer.TrainJobKind
	job.Namespace, job.Labels, job.Annotations = old.Namespace, maps.Clone(old.Labels), maps.Clone(old.Annotations)
	delete(job.Annotations, corev1.LastAppliedConfigAnnotation)
	kept, omitted := sets.New(keep...).Insert(kueueKeyPrefixes...), sets.New[string]()
	for _, values := range []map[string]string{job.Labels, job.Annotations} {
		for key := range values {
			if prefix, _, found := strings.Cut(key, "/"); found && !kept.HasAny(key, prefix+"/") {
				delete(values, key)
				omitted.Insert(key)
			}
		}
	}
	job.Spec.Suspend = nil
	if trainjob.IsQueued(job) {
		job.Spec.ManagedBy = nil // Kueue sets it again if the queue still uses MultiKueue.
	}
	job.Spec.RuntimePatches = slices.DeleteFunc(job.Spec.RuntimePatches, func(p trainer.RuntimePatch) bool {
		return p.Manager == trainer.ManagerKueue
	})
	for i := range job.Spec.RuntimePatches {
		job.Spec.RuntimePatches[i].Time = nil // set by the webhook
	}
	return job, sets.List(omitted)
}

// maxNameAttempts is the maximum number of numeric suffixes to try when generating a name.
const maxNameAttempts = 100

var numericSuffixRegexp = regexp.MustCompile(`^(.+)-([0-9]{1,3})$`)

// nextName returns the nth name in the sequence that starts with name. For n=2, "foo" yields "foo-2" and "foo-7" yields "foo-8".
func nextName(name string, n int) string {
	if parts := numericSuffixRegexp.FindStringSubmatch(name); parts != nil {
		if last, err := strconv.Atoi(parts[2]); err == nil {
			return fmt.Sprintf("%s-%d", parts[1], last+n-1)
		}
	}
	return fmt.Sprintf("%s-%d", name, n)
}
