package errortext

import (
	"os"
	"strings"
	"testing"
)

// The files were recorded from Open MPI 4.1.6 and 5.0.11. Like the messages that the controller summarizes, they have no
// control characters.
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
