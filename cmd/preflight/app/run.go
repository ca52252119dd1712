package app

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/trainjob/controller/pkg/preflight/checks"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/pkg/util/version"
)

const (
	envPrefix = "PREFLIGHT_"
	// maxTerminationMessageBytes is the size limit of the compact report. The kubelet divides 12
	// KiB among the containers of a pod, and truncates longer messages.
	maxTerminationMessageBytes = 1536
)

// options holds the flags of "preflight run".
type options struct {
	checks.Config
	reportFile     string
	terminationLog string
}

func (o *options) addFlags(flags *pflag.FlagSet) {
	flags.SortFlags = false
	flags.Var((*listValue)(&o.Skip), "skip",
		"List of checks to skip. Valid values are "+strings.Join(checks.Names(), ", ")+" and 'all'.")
	flags.Var((*listValue)(&o.Require), "require",
		"List of required checks. The TrainJob fails if a required check is not applicable or cannot be run. "+
			"Use 'all' to require all checks.")
	flags.Var((*listValue)(&o.WarnOnly), "warn-only",
		"List of checks for which failures are reported as warnings. Use 'all' to select all checks.")
	flags.DurationVar(&o.Timeout, "timeout", 2*time.Minute,
		"The timeout for each step of a check, excluding the time spent waiting for other pods. "+
			"It also limits how long the api check retries.")
	flags.DurationVar(&o.PeerTimeout, "peer-timeout", time.Hour,
		"The maximum time to wait for the other pods. If the timeout expires, preflight reports a warning and continues.")
	flags.Var((*listValue)(&o.StoragePaths), "storage-paths",
		"List of paths that must be writable, in the format PATH[:ro][:optional]. "+
			"With ro, the path must only be readable. With optional, a failure is a warning.")
	flags.StringVar(&o.DNSFallbackAddr, "dns-fallback-addr", "",
		"The fallback IP address or hostname of pod 0. "+
			"The checks and training use it if the pod's DNS name does not resolve reliably.")
	flags.StringVar(&o.Backend, "backend", "auto",
		"The PyTorch distributed backend. Valid values are auto, gloo and nccl. If set to auto, nccl is used when the pod has non-MIG GPUs.")
	flags.Float64Var(&o.MinBusBandwidth, "min-bus-bandwidth", 0,
		"The minimum required bus bandwidth in GB/s, measured with a 256 MiB all-reduce. If 0, no minimum is enforced.")
	flags.IntVar(&o.DCGMLevel, "dcgm-level", 0,
		"The DCGM diagnostic level for the gpu check, from 1 to 4. Set to 0 to disable DCGM diagnostics.")
	flags.StringVar(&o.DCGMHost, "dcgm-host", "", "The address of the DCGM host engine on the node. Defaults to localhost.")
	flags.StringVar(&o.reportFile, "report-file", "", "If set, the full JSON report is written to this file.")
	flags.StringVar(&o.terminationLog, "termination-log", "/dev/termination-log",
		"The path to the container's termination message file. If the file exists, the compact JSON report is written to it.")
	flags.StringVar(&o.Node, "node", "", "The Kubernetes node name to include in the report. Set by the controller.")
	flags.IntVar(&o.GPUCount, "gpu-count", -1,
		"The number of NVIDIA GPUs requested by the container, or -1 if unknown. Set by the controller.")
	flags.IntVar(&o.ClaimedGPUs, "claimed-gpus", 0,
		"The number of GPUs that the container requests through resource claims. Set by the controller.")
	flags.Var((*listValue)(&o.Mounts), "mounts",
		"List of the training container's volume mount paths, which must be readable. Set by the controller.")
	flags.StringVar(&o.HostsFile, "hosts-file", "",
		"If set, a copy of /etc/hosts is written to this file, with an entry for the fallback address if it is used. Set by the controller.")
	flags.StringVar(&o.TrainJobUID, "trainjob-uid", "",
		"The UID of the TrainJob. Pod 0 accepts connections only from pods that send the same value. Set by the controller.")
}

// envVar returns the name of the environment variable for a flag.
func envVar(flag string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// applyEnvironment populates unset flags from the corresponding environment variables. All valid values are
// applied even if an error is returned, so that the error can be written to the configured report files.
func (o *options) applyEnvironment(flags *pflag.FlagSet) error {
	var invalid error
	known := map[string]bool{}
	flags.VisitAll(func(f *pflag.Flag) {
		name := envVar(f.Name)
		known[name] = true

		// A YAML block scalar ends with a newline.
		value := strings.TrimSpace(o.Getenv(name))
		if value == "" || f.Changed {
			return
		}

		if err := f.Value.Set(value); err != nil && invalid == nil {
			invalid = fmt.Errorf("invalid %s %q: must be a valid %s", name, value, f.Value.Type())
		}
	})

	for _, entry := range o.Environ {
		name, _, _ := strings.Cut(entry, "=")
		// Ignore the service link variables that the kubelet injects for any Service whose name
		// starts with "preflight".
		serviceLink := strings.Contains(name, "_PORT") || strings.Contains(name, "_SERVICE_")
		if strings.HasPrefix(name, envPrefix) && !known[name] && !serviceLink {
			o.Logf("ignoring unknown environment variable %s", name)
		}
	}

	return invalid
}

// runCommand returns the "run" subcommand. The command stores the report's exit code in exitCode.
func runCommand(environ []string, exitCode *int) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run the checks",
		Long: `Run the checks in an init container of a training pod.

You can also set each flag with an environment variable, such as PREFLIGHT_WARN_ONLY for --warn-only.
Separate the entries of a list with commas or newlines.

Exit codes:
  0    No check failed. Training can start.
  21   A check failed. Reschedule the pod on another node.
  30   A check failed permanently. Fail the TrainJob.
  143  Preflight was terminated by a signal.`,
		Example: `  # Run all checks, with a required, a read-only and an optional path
  preflight run --storage-paths=/checkpoints,/data:ro,/cache:optional

  # Print a JSON report without failing
  preflight run --warn-only=all --report-file=/dev/stdout`,
		Args: cobra.NoArgs,
	}

	o := &options{Config: checks.Config{Environ: environ, Root: "/", RetryDelay: time.Second}}
	o.Hostname, _ = os.Hostname() // The dns check tolerates an empty hostname.
	o.addFlags(cmd.Flags())

	// Write a report for invalid flags too, because the controller reads only the termination message.
	run := func(cmd *cobra.Command, err error) {
		start := time.Now()
		o.Logf = log.New(cmd.ErrOrStderr(), "", log.LstdFlags|log.LUTC).Printf

		envErr := o.applyEnvironment(cmd.Flags())
		if err == nil {
			err = envErr
		}

		var r report.Report
		if err == nil {
			r, err = checks.Run(cmd.Context(), o.Config)
		}
		if err != nil {
			r = report.New(nil)
			r.ExitCode = report.ExitStop
			r.Outcome = report.Fatal
			r.Scope = report.ScopeJob
			r.Reason = report.ReasonInvalidConfig
			r.Message = err.Error()
		}

		r.Version = version.Get().GitVersion
		r.Node = o.Node
		r.StartTime = start.UTC().Format(time.RFC3339)
		r.DurationMS = time.Since(start).Milliseconds()
		fmt.Fprint(cmd.ErrOrStderr(), r.Text())

		messageErr := o.writeTerminationMessage(r)
		fileErr := o.writeReportFile(r)
		if err := errors.Join(messageErr, fileErr); err != nil {
			o.Logf("failed to write the report: %v", err)
		}

		*exitCode = r.ExitCode
	}

	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if errors.Is(err, pflag.ErrHelp) {
			return err
		}
		run(cmd, err)
		return nil
	})

	cmd.Run = func(cmd *cobra.Command, _ []string) { run(cmd, nil) }
	return cmd
}

func (o *options) writeTerminationMessage(r report.Report) error {
	if _, err := os.Stat(o.terminationLog); errors.Is(err, fs.ErrNotExist) {
		return nil // Not running in a pod.
	}
	data, err := r.Compact(maxTerminationMessageBytes)
	if err != nil {
		return err
	}
	return os.WriteFile(o.terminationLog, data, 0o644)
}

func (o *options) writeReportFile(r report.Report) error {
	if o.reportFile == "" {
		return nil
	}
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(o.reportFile, append(data, '\n'), 0o644)
}
