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

	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/pkg/util/version"
)

// Main runs the command and returns its exit code.
func Main(args, environ []string, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()

	root := &cobra.Command{
		Use:               "preflight",
		Short:             "Check a training pod's GPUs, network and storage before training starts",
		Version:           version.Get().GitVersion,
		SilenceUsage:      true,
		SilenceErrors:     true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
		// Fail if no subcommand is given, so that a misconfigured container does not exit successfully.
		RunE: func(cmd *cobra.Command, _ []string) error {
			return errors.Join(cmd.Help(), errors.New("a subcommand is required"))
		},
	}

	exitCode := report.ExitPass
	root.AddCommand(runCommand(environ, &exitCode), installCommand(), &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  preflight version",
		Args:    cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) {
			fmt.Fprintln(cmd.OutOrStdout(), "preflight version "+root.Version)
		},
	})

	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)

	if err := root.ExecuteContext(ctx); err != nil {
		fmt.Fprintln(stderr, "preflight:", err)
		return report.ExitStop
	}

	return exitCode
}

func installCommand() *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "install",
		Short: "Copy the preflight binary to a directory",
		Long:  "Copy the preflight binary to a shared volume, so that a container with the training image can run it.",
		Example: `  # Create /install/preflight
  preflight install --dest=/install`,
		Args: cobra.NoArgs,
	}

	cmd.Flags().StringVar(&dir, "dest", "", "The directory to copy the binary to. The directory must exist. Required.")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if dir == "" {
			return errors.New("--dest is required")
		}

		self, err := os.Executable()
		if err != nil {
			return err
		}

		data, err := os.ReadFile(self)
		if err != nil {
			return err
		}

		target := filepath.Join(dir, "preflight")
		if err := os.WriteFile(target, data, 0o755); err != nil {
			return err
		}
		fmt.Fprintln(cmd.OutOrStdout(), "installed", target)

		return os.Chmod(target, 0o755) // Override the umask, because the training container may run as any user.
	}

	return cmd
}
