package app

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"k8s.io/apimachinery/pkg/types"
	cliflag "k8s.io/component-base/cli/flag"

	"github.com/trainjob/controller/pkg/history/namespaces"
	"github.com/trainjob/controller/pkg/history/store"
)

func newBackupCommand() *cobra.Command {
	options := NewOptions()
	var compress bool
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Back up the database",
		Long: `Write a consistent copy of the SQLite or PostgreSQL database to FILE, which must not
exist. If FILE is -, write the copy to standard output. You can run this command
while the history server is running. It fails if the database is damaged.

kubectl exec can exit with code 0 after it has lost the end of the output. To detect
that, add --gzip, and pipe the output to gunzip.

Examples:
  # Back up a local database
  trainjob-history backup backup.db --database trainjob-history.db

  # Back up the database of a history server that runs in the cluster
  kubectl exec -n trainjob-system deploy/trainjob-history -- \
    /trainjob-history backup --database /data/history.db --gzip - | gunzip >history.new && mv history.new history.db`,
		Args:         cobra.ExactArgs(1),
		SilenceUsage: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] != "-" && compress {
				return fmt.Errorf("cannot use --gzip with the file %q: write to standard output with -, or omit --gzip", args[0])
			}
			if args[0] != "-" {
				return store.Backup(cmd.Context(), options.Database, args[0])
			}

			if out, isFile := cmd.OutOrStdout().(*os.File); isFile && term.IsTerminal(int(out.Fd())) {
				return errors.New("standard output is a terminal, which would corrupt the backup: redirect it, and omit -t from kubectl exec")
			}

			if compress {
				return streamCompressedBackup(cmd.Context(), options.Database, cmd.OutOrStdout())
			}

			return store.StreamBackup(cmd.Context(), options.Database, cmd.OutOrStdout())
		},
	}

	var sections cliflag.NamedFlagSets
	fs := sections.FlagSet("backup")
	options.addDatabaseFlag(fs)
	fs.BoolVar(&compress, "gzip", false, "If true, compress standard output, so that gunzip detects an incomplete transfer.")
	cmd.Flags().AddFlagSet(fs)
	cliflag.SetUsageAndHelpFunc(cmd, sections, 0) // otherwise the command inherits the flag list of its parent

	return cmd
}

// streamCompressedBackup writes a backup as a gzip stream, which ends with its checksum only if the backup is whole.
func streamCompressedBackup(ctx context.Context, database string, out io.Writer) error {
	compressed := gzip.NewWriter(out)
	if err := store.StreamBackup(ctx, database, compressed); err != nil {
		return err // Close would write the checksum of an incomplete backup.
	}

	return compressed.Close()
}

func newRestoreCommand() *cobra.Command {
	options := NewOptions()
	var adopt []string
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Add the records of a backup to the database",
		Long: `Add the records of the backup FILE to a SQLite or PostgreSQL database that the history
server has created. If FILE is -, read the backup from standard input. It can be
compressed with gzip. Nothing is removed.

You can run this command while the server is running. Restart it afterward.`,
		Args:         cobra.ExactArgs(1),
		SilenceUsage: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			uids, err := currentNamespaceUIDs(cmd.Context(), options, adopt)
			if err != nil {
				return err
			}
			backup, err := openBackup(args[0], cmd.InOrStdin())
			if err != nil {
				return err
			}
			defer backup.Close()

			// The database's volume can be the only writable directory of the pod.
			tempDir := filepath.Dir(options.Database)
			if store.IsURL(options.Database) {
				tempDir = os.TempDir()
			}

			restored, err := store.Restore(cmd.Context(), options.Database, tempDir, backup, uids)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(),
				"Restored %d records. Restart the history server, so that it compares them with the cluster.\n", restored)
			return err
		},
	}

	var sections cliflag.NamedFlagSets
	fs := sections.FlagSet("restore")
	options.addDatabaseFlag(fs)
	options.addKubeconfigFlag(fs)
	fs.StringSliceVar(&adopt, "adopt-namespaces", nil,
		"Comma-separated namespaces of a rebuilt cluster, whose users may read the records of the last namespace with the same name in the backup.")
	cmd.Flags().AddFlagSet(fs)
	cliflag.SetUsageAndHelpFunc(cmd, sections, 0)

	return cmd
}

// openBackup opens a file, or returns stdin if the name is "-".
func openBackup(file string, stdin io.Reader) (io.ReadCloser, error) {
	if file == "-" {
		return io.NopCloser(stdin), nil
	}

	// The files of a killed server, as in a volume snapshot, have the latest records in the write-ahead log.
	if info, err := os.Stat(file + "-wal"); err == nil && info.Size() > 0 {
		return nil, fmt.Errorf("%[1]s is incomplete without %[1]s-wal: restore the output of %[2]s backup --database %[1]s instead", file, name)
	}

	return os.Open(file)
}

// currentNamespaceUIDs reads the UIDs of the namespaces in --adopt-namespaces.
func currentNamespaceUIDs(ctx context.Context, o *Options, names []string) (map[string]types.UID, error) {
	if len(names) == 0 {
		return nil, nil
	}

	config, err := restConfig(o)
	if err != nil {
		return nil, err
	}
	getNamespace, err := namespaces.NewGetter(config)
	if err != nil {
		return nil, err
	}

	uids := map[string]types.UID{}
	for _, name := range names {
		namespace, err := getNamespace(ctx, name)
		if err != nil {
			return nil, err
		}
		if namespace == nil {
			return nil, fmt.Errorf("invalid --adopt-namespaces %q: the cluster has no such namespace. Create it first", name)
		}
		uids[name] = namespace.UID
	}

	return uids, nil
}
