package app

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/test/util/golden"
)

// runAsBinaryEnv is an environment variable that makes the test binary act as the preflight binary.
const runAsBinaryEnv = "TEST_RUN_AS_PREFLIGHT"

func TestMain(m *testing.M) {
	if os.Getenv(runAsBinaryEnv) != "" {
		os.Exit(Main(os.Args[1:], os.Environ(), os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

// createTerminationLog creates an empty termination log file, as the kubelet does, and returns its path.
func createTerminationLog(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "termination-log")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func readReport(t *testing.T, path string) report.Report {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	r, err := report.Parse(data)
	if err != nil {
		t.Fatalf("failed to parse %q: %v", data, err)
	}
	return r
}

func TestRun(t *testing.T) {
	dir := t.TempDir()
	for name, tc := range map[string]struct {
		args, env   []string
		exitCode    int
		reason, log string
	}{
		"skipped checks are listed": {
			args: []string{"--mounts=" + dir}, reason: "Passed", log: "passed: storage; skipped: gpu, cuda, api, dns, nccl, torchrun",
		},
		"all checks skipped":   {env: []string{"PREFLIGHT_SKIP=all"}, reason: "AllSkipped", log: "disabled by PREFLIGHT_SKIP"},
		"environment variable": {env: []string{"PREFLIGHT_STORAGE_PATHS=" + dir + "/none"}, exitCode: 30, reason: "StorageMissing"},
		"flag overrides environment variable": {
			args: []string{"--storage-paths=" + dir}, env: []string{"PREFLIGHT_STORAGE_PATHS=" + dir + "/none"}, reason: "Passed",
		},
		"missing path on the second line": {
			env: []string{"PREFLIGHT_STORAGE_PATHS=" + dir + "\n" + dir + "/none\n"}, exitCode: 30, reason: "StorageMissing",
		},
		"space before a path": {env: []string{"PREFLIGHT_STORAGE_PATHS=" + dir + ", " + t.TempDir()}, reason: "Passed"},
		"space before a check": {
			env: []string{"PREFLIGHT_STORAGE_PATHS=" + dir + "/none", "PREFLIGHT_WARN_ONLY=gpu, storage"}, reason: "StorageMissing",
		},
		"repeated list flag":    {args: []string{"--storage-paths=" + dir + "/none", "--storage-paths=" + dir}, exitCode: 30, reason: "StorageMissing"},
		"newline after a value": {env: []string{"PREFLIGHT_TIMEOUT=5m\n"}, reason: "AllSkipped"},
		"empty variable":        {env: []string{"PREFLIGHT_TIMEOUT="}, reason: "AllSkipped"},
		"unknown variable":      {env: []string{"PREFLIGHT_TIMOUT=1s"}, reason: "AllSkipped", log: "unknown environment variable PREFLIGHT_TIMOUT"},
		"invalid variable":      {env: []string{"PREFLIGHT_TIMEOUT=soon"}, exitCode: 30, reason: "InvalidConfig", log: `PREFLIGHT_TIMEOUT "soon"`},
		"unknown flag":          {args: []string{"--nope"}, exitCode: 30, reason: "InvalidConfig", log: "--nope"},
		"unknown check":         {args: []string{"--skip=tcp"}, exitCode: 30, reason: "InvalidConfig", log: `PREFLIGHT_SKIP "tcp": must be one of gpu,`},
		"unknown backend":       {env: []string{"PREFLIGHT_BACKEND=ncll"}, exitCode: 30, reason: "InvalidConfig", log: "must be auto, gloo or nccl"},
		"invalid path":          {args: []string{"--storage-paths=/a:rw"}, exitCode: 30, reason: "InvalidConfig", log: "PATH[:ro][:optional]"},
		"invalid nnodes":        {env: []string{"PET_NNODES=0"}, exitCode: 30, reason: "InvalidConfig", log: `PET_NNODES "0"`},
		"elastic":               {env: []string{"PET_NNODES=2:4"}, exitCode: 30, reason: "InvalidConfig", log: "elastic TrainJobs are not supported"},
		"missing index":         {env: []string{"PET_NNODES=2"}, exitCode: 30, reason: "InvalidConfig", log: "PET_NODE_RANK"},
	} {
		t.Run(name, func(t *testing.T) {
			termination, file := createTerminationLog(t), filepath.Join(t.TempDir(), "report.json")
			env := append(slices.Clone(tc.env), "PREFLIGHT_GPU_COUNT=0", "PREFLIGHT_NODE=n1",
				"PREFLIGHT_TERMINATION_LOG="+termination, "PREFLIGHT_REPORT_FILE="+file)
			var log bytes.Buffer
			if code := Main(append([]string{"run"}, tc.args...), env, &log, &log); code != tc.exitCode || !strings.Contains(log.String(), tc.log) {
				t.Errorf("got exit code %d, want %d and log output containing %q:\n%s", code, tc.exitCode, tc.log, &log)
			}
			for _, path := range []string{termination, file} {
				r := readReport(t, path)
				if r.ExitCode != tc.exitCode || r.Reason != tc.reason || r.Node != "n1" || r.ExitCode != 0 && r.Scope != report.ScopeJob {
					t.Errorf("got report %+v, want reason %s on node n1, with scope Job if it failed", r, tc.reason)
				}
			}
		})
	}
}

func TestSubcommandRequired(t *testing.T) {
	var out bytes.Buffer
	if code := Main([]string{}, nil, &out, &out); code != report.ExitStop {
		t.Errorf("got exit code %d, want 30:\n%s", code, &out)
	}
}

func TestSignal(t *testing.T) {
	dir, termination := t.TempDir(), createTerminationLog(t)
	started := filepath.Join(dir, "started")
	if err := os.WriteFile(filepath.Join(dir, "nvidia-smi"), []byte("#!/bin/sh\n: >"+started+"\nexec /bin/sleep 600\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "run", "--gpu-count=1", "--timeout=1h", "--termination-log="+termination)
	cmd.Env = []string{runAsBinaryEnv + "=1", "PATH=" + dir}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(10 * time.Millisecond) {
		if _, err := os.Stat(started); err == nil {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("nvidia-smi was not called")
		}
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != report.ExitSignal {
		t.Errorf("Wait() = %v, want exit code 143", err)
	}
	r := readReport(t, termination)
	if r.Outcome != report.Skipped || r.Reason != report.ReasonTerminated || r.Scope != "" || r.Checks[0].Status != report.StatusSkipped {
		t.Errorf("got report %+v, want reason Terminated and no failed checks", r)
	}
}

func TestInstall(t *testing.T) {
	dir := t.TempDir()
	var out bytes.Buffer
	for range 2 { // An init container may run more than once.
		if code := Main([]string{"install", "--dest=" + dir}, nil, &out, &out); code != 0 {
			t.Fatalf("got exit code %d, want 0: %s", code, &out)
		}
	}
	cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "preflight"), "version")
	cmd.Env = []string{runAsBinaryEnv + "=1"}
	if got, err := cmd.Output(); err != nil || string(got) != "preflight version v0.0.0\n" {
		t.Errorf("got error %v and output %q from the installed binary, want the version string", err, got)
	}
	if code := Main([]string{"install", "--dest=" + filepath.Join(dir, "none")}, nil, &out, &out); code != report.ExitStop {
		t.Errorf("got exit code %d for a nonexistent --dest directory, want 30", code)
	}
}

func TestVersionFlag(t *testing.T) {
	var out bytes.Buffer
	if code := Main([]string{"--version"}, nil, &out, &out); code != 0 || out.String() != "preflight version v0.0.0\n" {
		t.Errorf("got exit code %d and output %q, want 0 and the version", code, &out)
	}
}

func TestFlagDocs(t *testing.T) {
	flags := pflag.NewFlagSet("run", pflag.ContinueOnError)
	new(options).addFlags(flags)
	table := "| Flag | Environment variable | Default | Description |\n|---|---|---|---|\n"
	flags.VisitAll(func(f *pflag.Flag) {
		value := strings.Trim(f.DefValue, "[]")
		if value != "" {
			value = "`" + value + "`"
		}
		table += fmt.Sprintf("| `--%s` | `%s` | %s | %s |\n", f.Name, envVar(f.Name), value, f.Usage)
	})
	golden.Section(t, "../../../docs/reference/preflight.md", "<!-- flags -->\n", "<!-- end of flags -->", table)
}
