package errortext

import (
	"os"
	"strings"
	"testing"
)

// The files were recorded from Open MPI 4.1.6 and 5.0.11. Like the messages that the controller
// summarizes, they have no control characters.
func TestSummarizeMPI(t *testing.T) {
	const (
		slots   = "There are not enough slots available in the system to satisfy the 64 slots that were requested by the application"
		missing = " was unable to find the specified executable file, and therefore did not launch the job: nosuch"
	)
	for name, want := range map[string]string{
		"unknown-host-4":    "ssh: Could not resolve hostname nohost: Name or service not known",
		"unknown-host-5":    "ssh: Could not resolve hostname nohost.invalid: Name or service not known",
		"too-few-slots-4":   slots,
		"too-few-slots-5":   slots,
		"missing-program-4": "mpirun" + missing,
		"missing-program-5": "prterun" + missing,
		"killed-4":          "mpirun noticed that process rank 0 with PID 0 on node vm exited on signal 9 (Killed)",
		"killed-5":          "prterun noticed that process rank 0 with PID 15287 on node vm exited on signal 9 (Killed)",
	} {
		log, err := os.ReadFile("testdata/mpirun/" + name + ".txt")
		if err != nil {
			t.Fatal(err)
		}

		for _, message := range []string{string(log), "test error 0.25\n" + string(log) + "2 total processes failed to start\n"} {
			if got := Summarize(message); got != want || !MentionsError(got) {
				t.Errorf("%s: Summarize() = %q, want the error %q", name, got, want)
			}
		}
	}
}

func TestSummarizeSkipsAdvice(t *testing.T) {
	rule := strings.Repeat("-", 74) + "\n"
	for name, tc := range map[string]struct{ before, want, after string }{
		"cp":                          {want: "cp: missing file operand", after: "Try 'cp --help' for more information."},
		"mpirun":                      {want: "mpirun: Error: unknown option", after: "Type 'mpirun --help' for usage."},
		"pip":                         {want: "ERROR: No matching distribution found for a", after: "\n[notice] A new release is available\n[notice] To update"},
		"Hydra":                       {want: "Key 'lr' is not in struct", after: "\nSet the environment variable HYDRA_FULL_ERROR=1 for a complete stack trace."},
		"nothing but advice":          {want: "See the log for details"},
		"a table":                     {before: rule + "loss 0.1\n", want: "accuracy 0.9", after: rule},
		"output after an MPI warning": {before: rule + "Open MPI failed to open a device.\n" + rule, want: "epoch 3"},
	} {
		if got := Summarize(tc.before + tc.want + "\n" + tc.after); got != tc.want {
			t.Errorf("%s: Summarize() = %q, want %q", name, got, tc.want)
		}
	}
}

func TestSummarizeToolErrors(t *testing.T) {
	const (
		denied    = "ERROR: Could not install packages due to an OSError: [Errno 13] Permission denied: '/.local'"
		conflicts = "ERROR: pip's dependency resolver does not currently take into account all the packages that are installed.\n" +
			"a 1.0 requires b<2, but you have b 2.0 which is incompatible.\nSuccessfully installed b-2.0\n"
	)
	for name, tc := range map[string]struct{ before, want, after string }{
		"pip as another user": {want: denied, after: "\nCheck the permissions.\n\n\n[notice] A new release of pip is available"},
		"pip without --user":  {want: denied, after: "\nConsider using the `--user` option or check the permissions.\n"},
		"pip on Debian": {
			want: "error: externally-managed-environment",
			after: "\n\n× This environment is externally managed\n╰─> To install Python packages system-wide, try apt install\n" +
				"    python3-xyz, where xyz is the package you are trying to\n    install.\n    \n" +
				"    See /usr/share/doc/python3.11/README.venv for more information.\n\nhint: See PEP 668 for the detailed specification.",
		},
		"git without access": {
			before: "fatal: 'nosuch' does not appear to be a git repository\n",
			want:   "fatal: Could not read from remote repository",
			after:  ".\n\nPlease make sure you have the correct access rights\nand the repository exists.\n",
		},
		"git as another user": {
			want:  "fatal: detected dubious ownership in repository at '/code'",
			after: "\nTo add an exception for this directory, call:\n\n\tgit config --global --add safe.directory /code\n",
		},

		"the next command fails too":           {before: denied + "\nCheck the permissions.\n", want: "sh: 1: torchrun: not found"},
		"training continues after the advice":  {before: denied + "\nCheck the permissions.\nstep 1\n", want: "step 2"},
		"the next command is killed":           {before: denied + "\nCheck the permissions.\n", want: "Killed"},
		"training continues after pip's error": {before: conflicts, want: "step 1"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := Summarize(tc.before + tc.want + tc.after); got != tc.want {
				t.Errorf("Summarize() = %q, want %q", got, tc.want)
			}
		})
	}
}
