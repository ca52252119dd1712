package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"
	cliflag "k8s.io/component-base/cli/flag"
	logsapi "k8s.io/component-base/logs/api/v1"
	"k8s.io/component-base/version"
	"k8s.io/klog/v2"

	"github.com/trainjob/controller/pkg/history/store"
)

const name = "trainjob-history"

// NewCommand is the command line of the archive.
func NewCommand() *cobra.Command {
	options := NewOptions()
	cmd := &cobra.Command{
		Use:     name,
		Version: version.Get().GitVersion,
		Short:   "Keeps the lives of TrainJobs, and shows them when the jobs are gone",
		Long: `trainjob-history watches TrainJobs and what belongs to them, keeps what happens in an
archive, and shows it in a browser: also of jobs that have been deleted.

It reads from the cluster and writes nothing there. From your machine:

  trainjob-history --kubeconfig ~/.kube/config

and open http://127.0.0.1:8090.`,
		Args:         cobra.NoArgs,
		SilenceUsage: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := options.Validate(); err != nil {
				return fmt.Errorf("%w\nSee '%s --help'", err, cmd.CommandPath())
			}
			if err := logsapi.ValidateAndApply(options.Logs, nil); err != nil {
				return err
			}
			ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			context.AfterFunc(ctx, stop) // a second signal ends the process at once
			return Run(klog.NewContext(ctx, klog.Background()), options)
		},
	}
	sections := options.Flags()
	for _, section := range sections.FlagSets {
		cmd.Flags().AddFlagSet(section)
	}
	cliflag.SetUsageAndHelpFunc(cmd, sections, 0)
	cmd.AddCommand(newBackupCommand())
	cmd.CompletionOptions.DisableDefaultCmd = true
	cmd.SetContext(context.Background())
	return cmd
}

func newBackupCommand() *cobra.Command {
	options := NewOptions()
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Copies the archive while it is being written",
		Long: `backup copies the archive, as it is at one moment, into a new file. It may run beside
the program that writes it. - writes the copy to the standard output:

  kubectl exec -n trainjob-system deploy/trainjob-history -- \
    /trainjob-history backup --database /data/archive.db - >archive.db`,
		Args:         cobra.ExactArgs(1),
		SilenceUsage: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			return backup(cmd.Context(), options.Database, args[0], cmd.OutOrStdout())
		},
	}
	options.addDatabase(cmd.Flags())
	return cmd
}

func backup(ctx context.Context, database, file string, out io.Writer) (err error) {
	if store.IsURL(database) {
		return store.ErrNoBackup
	}
	if _, err := os.Stat(database); err != nil { // opening it would make an empty one
		return fmt.Errorf("--database: %w", err)
	}
	archive, err := store.Open(ctx, database)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, archive.Close()) }()
	if file != "-" {
		return archive.Backup(ctx, file)
	}
	// Beside the archive is room for it, if anywhere.
	folder, err := os.MkdirTemp(filepath.Dir(database), "backup-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(folder)) }()
	copied := filepath.Join(folder, "archive.db")
	if err := archive.Backup(ctx, copied); err != nil {
		return err
	}
	from, err := os.Open(copied)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, from)
	return errors.Join(err, from.Close())
}
