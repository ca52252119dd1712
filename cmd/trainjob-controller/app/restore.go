package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	cliflag "k8s.io/component-base/cli/flag"

	"github.com/trainjob/controller/pkg/restore"
)

// restoreOptions are the flags of restore.
type restoreOptions struct {
	files                 []string
	kubeconfig, namespace string
	write                 bool
}

func (o *restoreOptions) flags() cliflag.NamedFlagSets {
	var sections cliflag.NamedFlagSets
	fs := sections.FlagSet("restore")
	fs.StringArrayVarP(&o.files, "filename", "f", nil, "`file` or folder of the backup, - for the standard input; may be repeated. Without it the status that TrainJobs have in the cluster is taken for that of the backup.")
	fs.StringVar(&o.kubeconfig, "kubeconfig", "", "Path of a kubeconfig `file`. Without it those that kubectl reads, and then the in-cluster configuration.")
	fs.StringVarP(&o.namespace, "namespace", "n", "", "The `namespace` to restore. Without it all that are in the backup.")
	fs.BoolVar(&o.write, "write", false, "Do it. Without it only what would be done is printed.")
	return sections
}

// newRestoreCommand is the command that makes jobs whole again that come out of a backup.
func newRestoreCommand() *cobra.Command {
	var options restoreOptions
	sections := options.flags()
	cmd := &cobra.Command{
		Use:   "restore -f BACKUP...",
		Short: "Makes TrainJobs whole again that come out of a backup",
		Long: `restore reads TrainJobs and their snapshots out of a backup, creates those that the
cluster does not have, writes the status that each had, and makes the job the owner of
its snapshot, its JobSet and its other objects again. A job that had finished stays
finished. It prints what it would do, and does it with --write. Run twice it does
nothing the second time.

  kubectl get trainjobs,configmaps -A -o yaml > backup.yaml
  trainjob-controller restore -f backup.yaml
  trainjob-controller restore -f backup.yaml --write

A folder is read with all that is below it, such as an unpacked archive of Velero's.
docs/restore.md says in which order to go about it.`,
		Args:         cobra.NoArgs,
		SilenceUsage: true,
		// In place of the one of the root, which would turn an error into a log line.
		PersistentPreRunE: func(*cobra.Command, []string) error { return nil },
		RunE: func(cmd *cobra.Command, _ []string) error {
			return restoreAll(cmd.Context(), &options, cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
	cmd.Flags().AddFlagSet(sections.FlagSet("restore"))
	cliflag.SetUsageAndHelpFunc(cmd, sections, 0)
	return cmd
}

// restoreAll restores one job after the other, whatever comes of the others.
func restoreAll(ctx context.Context, o *restoreOptions, stdin io.Reader, out io.Writer) error {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = o.kubeconfig
	config, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &clientcmd.ConfigOverrides{}).ClientConfig()
	if err != nil {
		return fmt.Errorf("read the connection to the cluster: %w (name a file with --kubeconfig)", err)
	}
	r, err := newRestorer(config, o.write, out)
	if err != nil {
		return err
	}
	jobs, err := savedJobs(ctx, r, o, stdin)
	if err != nil {
		return err
	}
	var errs []error
	for _, job := range jobs {
		if err := r.restore(ctx, job); err != nil {
			errs = append(errs, fmt.Errorf("TrainJob %s/%s %w", job.Job.Namespace, job.Job.Name, err))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	did := "Nothing has been written: run it with --write"
	switch {
	case r.steps == 0:
		did = "There is nothing to do"
	case o.write:
		did = "Done"
	}
	_, err = fmt.Fprintf(out, "%s. TrainJobs: %d, steps: %d\n", did, len(jobs), r.steps)
	return err
}

// savedJobs are the jobs of the files, or those of the cluster as they are.
func savedJobs(ctx context.Context, r *restorer, o *restoreOptions, stdin io.Reader) ([]restore.Saved, error) {
	if len(o.files) > 0 {
		backup, err := readBackup(o.files, stdin)
		if err != nil {
			return nil, err
		}
		jobs := backup.Jobs(o.namespace)
		if len(jobs) == 0 {
			return nil, errors.New("there is no TrainJob in the backup, or none in the namespace")
		}
		return jobs, nil
	}
	list, err := r.trainer.TrainJobs(o.namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list TrainJobs: %w", err)
	}
	var jobs []restore.Saved
	for i := range list.Items {
		jobs = append(jobs, restore.Saved{Job: &list.Items[i]})
	}
	return jobs, nil
}

// readBackup reads files, and of folders all that may hold objects.
func readBackup(names []string, stdin io.Reader) (*restore.Backup, error) {
	var backup restore.Backup
	var errs []error
	read := func(source string, from io.Reader) error { return readDocuments(source, from, backup.Add) }
	for _, name := range names {
		files := []string{name}
		if info, err := os.Stat(name); name != "-" && err == nil && info.IsDir() {
			if files, err = manifestsBelow(name); err != nil {
				return nil, err
			}
		}
		for _, file := range files {
			if err := readFile(file, stdin, read); err != nil {
				errs = append(errs, err)
			}
		}
	}
	return &backup, errors.Join(errs...)
}

func manifestsBelow(folder string) ([]string, error) {
	var files []string
	err := filepath.WalkDir(folder, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() && slices.Contains([]string{".json", ".yaml", ".yml"}, filepath.Ext(path)) {
			files = append(files, path)
		}
		return err
	})
	return files, err
}
