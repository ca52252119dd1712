package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/restore"
	"github.com/trainjob/controller/pkg/render/gang"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
)

func newRestoreCommand(o *options) *cobra.Command {
	var files []string
	var write bool
	cmd := &cobra.Command{
		Use:   "restore -f BACKUP...",
		Short: "Restore TrainJobs from a backup",
		Long: `Restore TrainJobs and their runtime snapshots from a backup.

The command creates missing TrainJobs, restores their status, and repairs the owner references
on their runtime snapshots, JobSets and other objects. Finished TrainJobs are not run again.
The command is idempotent, and performs a dry run unless you pass --write.

It restores all namespaces unless you pass --namespace. Without -f, it uses the current
status of the TrainJobs in the cluster. See docs/admin/backup.md for the full procedure.`,
		Example: `  # Back up all TrainJobs and their runtime snapshots
  kubectl get trainjobs,configmaps -A -o yaml > backup.yaml

  # Print the changes that a restore would make
  kubectl trainjob restore -f backup.yaml

  # Apply the changes
  kubectl trainjob restore -f backup.yaml --write`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.restore(cmd.Context(), files, write)
		},
	}
	cmd.Flags().StringArrayVarP(&files, "filename", "f", nil,
		"Backup file or directory, such as an unpacked Velero backup, or - for standard input. Can be repeated.")
	cmd.Flags().BoolVar(&write, "write", false, "If true, apply the changes instead of only printing them.")
	return cmd
}

// restore restores the TrainJobs sequentially. It continues on error and returns all errors.
func (o *options) restore(ctx context.Context, files []string, write bool) error {
	c, err := o.connect()
	if err != nil {
		return err
	}
	namespace := *o.config.Namespace // Ignore the kubeconfig default, because a backup can span namespaces.
	var jobs []restore.BackupEntry
	if len(files) > 0 {
		backup, err := o.readBackup(files)
		if err != nil {
			return err
		}
		if jobs = backup.Jobs(namespace); len(jobs) == 0 {
			return errors.New("the backup contains no TrainJobs in the selected namespaces")
		}
	} else {
		live, err := c.trainer.TrainJobs(namespace).List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		for i := range live.Items {
			jobs = append(jobs, restore.BackupEntry{Job: &live.Items[i]})
		}
	}

	var errs []error
	steps := 0
	for _, job := range jobs {
		c.namespace = job.Job.Namespace
		err := c.restore(ctx, job, write, func(step restore.Step) {
			if step.Action != restore.ActionDone {
				steps++
			}
			fmt.Fprintf(o.Out, "%s/%s: %s\n", job.Job.Namespace, job.Job.Name, step)
		})
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", jobID(job.Job), err))
		}
	}
	summary := "Dry run: use --write to apply these changes"
	switch {
	case len(errs) > 0:
		return errors.Join(errs...)
	case steps == 0:
		summary = "Nothing to restore"
	case write:
		summary = "Restore complete"
	}
	_, err = fmt.Fprintf(o.Out, "%s. TrainJobs: %d, steps: %d\n", summary, len(jobs), steps)
	return err
}

// restore restores one TrainJob and reports each step. It rereads the objects before each write, because the
// controller may be running.
func (c *cluster) restore(ctx context.Context, saved restore.BackupEntry, write bool, report func(restore.Step)) (err error) {
	const maxSteps = 100 // prevents an infinite loop if another client reverts the changes
	var observed restore.ClusterState
	for i := range maxSteps {
		if write || i == 0 {
			if observed, err = c.observe(ctx, saved.Job.Name); err != nil {
				return err
			}
		}
		switch step := restore.NextStep(saved, observed, time.Now()); {
		case step.Action == restore.ActionReject:
			return errors.New(step.Message)
		case step.Action == restore.ActionDone:
			if step.Message != "" {
				report(step)
			}
			return nil
		case !write:
			observed.Simulate(step, "dry-run")
			report(step)
		default:
			// These errors indicate that the object changed concurrently, so read it again and retry.
			if err := c.execute(ctx, observed.Job, step); err == nil {
				report(step)
			} else if utilerrors.FilterOut(err, apierrors.IsConflict, apierrors.IsAlreadyExists, apierrors.IsNotFound) != nil {
				return fmt.Errorf("failed to %s: %w", step.Action, err)
			}
		}
	}
	return errors.New("retry limit exceeded due to conflicting updates")
}

// execute performs one step. Patch and delete requests include UID and resourceVersion preconditions.
func (c *cluster) execute(ctx context.Context, job *trainer.TrainJob, step restore.Step) (err error) {
	var patch []byte
	name, uid, version := step.Object.GetName(), step.Object.GetUID(), step.Object.GetResourceVersion()
	resource := c.metadata.Resource(step.Resource).Namespace(c.namespace)
	switch step.Action {
	case restore.ActionCreateSnapshot:
		_, err = c.core.CoreV1().ConfigMaps(c.namespace).Create(ctx, step.Object.(*corev1.ConfigMap), metav1.CreateOptions{})
	case restore.ActionCreateJob:
		_, err = c.trainer.TrainJobs(c.namespace).Create(ctx, step.Object.(*trainer.TrainJob), metav1.CreateOptions{})
	case restore.ActionDeletePlaceholder:
		return resource.Delete(ctx, name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &uid, ResourceVersion: &version}})
	case restore.ActionWriteStatus:
		if patch, err = trainjob.StatusPatch(job, step.Status); patch != nil {
			_, err = c.trainer.TrainJobs(c.namespace).Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
		}
		return err
	default:
		metadata := map[string]any{"uid": uid, "resourceVersion": version}
		content := map[string]any{"metadata": metadata}
		if step.Action == restore.ActionSuspendJobSet {
			content["spec"] = map[string]any{"suspend": true}
		} else {
			metadata["labels"], metadata["ownerReferences"] = map[string]string{trainer.LabelTrainJobName: job.Name}, step.Owners
		}
		if patch, err = json.Marshal(content); err == nil {
			_, err = resource.Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
		}
		return err
	}
	if apierrors.IsNotFound(err) {
		return fmt.Errorf("%v: create the namespace and install the CRDs first", err) // Not wrapped, because it is not retriable.
	}
	return err
}

// observe reads the objects of a TrainJob. For supporting objects, which include Secrets, it reads only the metadata.
func (c *cluster) observe(ctx context.Context, name string) (restore.ClusterState, error) {
	var o restore.ClusterState
	errs := make([]error, 3)
	o.Job, errs[0] = c.get(ctx, name)
	o.Snapshot, errs[1] = get(ctx, c, "configmaps", c.core.CoreV1().ConfigMaps(c.namespace), runtimesnapshot.Name(name))
	o.JobSet, errs[2] = get(ctx, c, "jobsets", c.jobSets.JobSets(c.namespace), name)
	resources := []schema.GroupVersionResource{{Version: "v1", Resource: "configmaps"}, {Version: "v1", Resource: "secrets"}}
	if o.Snapshot != nil {
		if runtime, err := runtimesnapshot.Decode(o.Snapshot); err == nil {
			for _, kind := range gang.Kinds(&runtime.Spec) {
				resource, _ := meta.UnsafeGuessKindToResource(kind)
				resources = append(resources, resource)
			}
		}
	}
	for _, resource := range resources {
		objects, err := list[metav1.PartialObjectMetadata](ctx, c, resource.String(), c.metadata.Resource(resource).Namespace(c.namespace),
			metav1.ListOptions{LabelSelector: trainer.LabelTrainJobName + "=" + name})
		errs = append(errs, err)
		for _, object := range objects {
			if object.Name != runtimesnapshot.Name(name) {
				o.Supporting = append(o.Supporting, restore.SupportingObject{Resource: resource, Object: &object})
			}
		}
	}
	return o, cmp.Or(slices.DeleteFunc(errs, apierrors.IsNotFound)...)
}

// readBackup reads the given files, and all JSON and YAML files under the given directories.
func (o *options) readBackup(paths []string) (restore.Backup, error) {
	backup := restore.Backup{}
	var errs []error
	for _, path := range paths {
		if info, err := os.Stat(path); path == "-" || err != nil || !info.IsDir() {
			errs = append(errs, o.readDocuments(path, backup.Add))
			continue
		}
		err := filepath.WalkDir(path, func(file string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Type().IsRegular() && slices.Contains([]string{".json", ".yaml", ".yml"}, filepath.Ext(file)) {
				errs = append(errs, o.readDocuments(file, backup.Add))
			}
			return err
		})
		errs = append(errs, err)
	}
	return backup, errors.Join(errs...)
}
