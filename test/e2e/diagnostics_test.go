//go:build linux

package e2e

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/e2e/testbed"
)

const (
	diagnosticsDir = "testdata/diagnostics"
	// diagnosticsDeadlineSeconds is the progress deadline of all cases.
	diagnosticsDeadlineSeconds = 40
)

// diagnosticCase is an ordinary training script, with a change that makes it fail or look suspicious. It runs in two pods.
type diagnosticCase struct {
	Name string `json:"name"`
	// Source is the public report that the case is modeled on.
	Source string `json:"source"`
	// Script names the file in the scripts directory that runs as train.py.
	Script string `json:"script"`
	// Insert has the code that replaces each "# insert: NAME" comment in the script.
	Insert map[string]string `json:"insert"`
	// Command defaults to "torchrun train.py".
	Command string `json:"command"`
	// Processes is the number of processes in each pod. It defaults to two.
	Processes int32 `json:"processes"`
	// Want is nil for a healthy script, which must have the same result with and without the hook.
	Want *wantedCause `json:"want"`
	// Limit is set if a documented limit keeps the status from locating the fault.
	Limit *knownLimit `json:"limit"`
	// Exception explains why the case is outside of what the hook supports, as docs/reference/worker-hook.md describes.
	// Only Want.Text is checked.
	Exception string `json:"exception"`
	// NeedsHangDetection marks the core cases that only check the hook's notice if PYTORCH selects a version without hang detection.
	NeedsHangDetection bool `json:"needsHangDetection"`
	// Sample adds the case to the worker hook's own tests, which need no cluster.
	Sample bool `json:"sample"`
}

// wantedCause is what status.message must contain.
type wantedCause struct {
	Text string `json:"text"`
	// Rank is nil if all ranks have the error.
	Rank *int32 `json:"rank"`
	// Line is a part of the script's line. It defaults to "# fault".
	Line string `json:"line"`
}

// knownLimit is a row of the table in docs/reference/worker-hook.md#the-status-shows-the-wrong-cause.
type knownLimit struct {
	// Shows is the grade that the case must get.
	Shows string `json:"shows"`
	// Race is true if the case can also be right, depending on timing.
	Race bool `json:"race"`
}

// The grades of a case. The last two are the documented limits.
const (
	gradeRight     = "Right"
	gradeMissed    = "Missed"
	gradeWrongRank = "Wrong rank"
	gradeUnchanged = "Unchanged"
	gradeHarmed    = "Harmed"
	gradeException = "Exception"

	gradeOnlyPeerError   = "Only a peer error"
	gradeHangWithoutLine = "A hang without a line"
)

// TestDiagnostics checks that the status names the rank and the line of a fault in real training code, and that the worker hook
// does not affect healthy training. It prints a table of the results.
func TestDiagnostics(t *testing.T) {
	cases := loadDiagnosticCases(t)
	skipIfShort(t)
	skipWithoutFrameworks(t)

	rows := make([]string, len(cases))
	t.Cleanup(func() { fmt.Printf("| Case | Result | Message |\n|---|---|---|\n%s", strings.Join(rows, "")) })

	for i, tc := range cases {
		t.Run(tc.Name, func(t *testing.T) {
			t.Parallel()
			if tc.NeedsHangDetection && !canDetectHangs(t) {
				tc.expectNoHangDetection(t)
				return
			}

			run := tc.runFaulty
			if tc.Want == nil {
				run = tc.runHealthy
			}

			grade, message := run(t)
			rows[i] = fmt.Sprintf("| %s | %s | `%s` |\n", tc.Name, grade, strings.ReplaceAll(message, "`", "'"))
			t.Logf("%s is graded %s: %s", tc.Name, grade, message)

			if want := tc.acceptedGrades(); !slices.Contains(want, grade) {
				t.Errorf("got the grade %q, want one of %q", grade, want)
			}
		})
	}
}

func (tc *diagnosticCase) acceptedGrades() []string {
	switch {
	case tc.Want == nil:
		return []string{gradeUnchanged}
	case tc.Exception != "":
		return []string{gradeException}
	case tc.Limit == nil:
		return []string{gradeRight}
	case tc.Limit.Race:
		return []string{gradeRight, tc.Limit.Shows}
	}

	return []string{tc.Limit.Shows}
}

func loadDiagnosticCases(t *testing.T) []diagnosticCase {
	t.Helper()
	var cases []diagnosticCase
	if err := yaml.UnmarshalStrict([]byte(readDiagnosticsFile(t, "cases.yaml")), &cases); err != nil {
		t.Fatal(err)
	}

	for _, tc := range cases {
		tc.script(t)
	}

	return cases
}

func readDiagnosticsFile(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(diagnosticsDir, name))
	if err != nil {
		t.Fatal(err)
	}

	return string(data)
}

// script returns the content of train.py.
func (tc *diagnosticCase) script(t *testing.T) string {
	t.Helper()
	script := readDiagnosticsFile(t, "scripts/"+tc.Script+".py")
	for name, code := range tc.Insert {
		marker := regexp.MustCompile(`( *)# insert: ` + name + `\n`).FindStringSubmatch(script)
		if marker == nil {
			t.Fatalf("case %s: script %s has no insertion point %q", tc.Name, tc.Script, name)
		}

		indent := marker[1]
		script = strings.Replace(script, marker[0], indent+strings.ReplaceAll(strings.TrimSpace(code), "\n", "\n"+indent)+"\n", 1)
	}

	return script
}

// prepare returns a scenario that is ready to be submitted, with its code in the shared directory.
func (tc *diagnosticCase) prepare(t *testing.T) *training {
	t.Helper()
	_, spec := testbed.Example("torch")
	spec.RunPolicy.BackoffLimit = new(int32(0))
	spec.RunPolicy.ProgressDeadlineSeconds = new(int32(diagnosticsDeadlineSeconds))

	tr := &training{scenario: newScenario(t, "the script "+tc.Script, spec)}
	tr.trainer = &trainer.Trainer{
		NumNodes:       new(int32(2)),
		NumProcPerNode: new(tc.processesPerPod()),
		Command:        []string{"sh", "-c", "cd /shared && exec " + cmp.Or(tc.Command, "torchrun train.py")},
		Env:            []corev1.EnvVar{{Name: "OMP_NUM_THREADS", Value: "1"}},
	}

	if err := os.CopyFS(tr.dir(), os.DirFS(filepath.Join(diagnosticsDir, "project"))); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(tr.dir(), "train.py"), []byte(tc.script(t)), 0o644); err != nil {
		t.Fatal(err)
	}

	return tr
}

// canDetectHangs reports whether the PyTorch of the tests has a flight recorder for Gloo.
func canDetectHangs(t *testing.T) bool {
	t.Helper()
	selected := os.Getenv("PYTORCH")
	if selected == "" {
		return true
	}

	parsed, err := version.ParseGeneric(selected)
	if err != nil {
		t.Fatalf("failed to parse PYTORCH: %v", err)
	}

	return parsed.AtLeast(version.MajorMinor(2, 9))
}

// expectNoHangDetection asserts the limit in docs/reference/worker-hook.md#requirements: the hook logs it, and the script continues.
func (tc *diagnosticCase) expectNoHangDetection(t *testing.T) {
	prepared := tc.prepare(t)
	tr := followTraining(prepared.scenario, prepared.trainer).submit()
	tr.waitFor("the hook's notice", func() bool {
		return slices.ContainsFunc(tr.logs.Lines(), func(line testbed.LogLine) bool {
			return strings.Contains(line.Text, "hangs are not detected")
		})
	})
	tr.waitForState(trainer.TrainJobRunning, time.Minute)
}

func (tc *diagnosticCase) runFaulty(t *testing.T) (grade, message string) {
	status := tc.prepare(t).submit().waitUntilFinished()
	failure := status.LastFailure
	if status.State != trainer.TrainJobFailed || failure == nil {
		t.Fatalf("got the state %s (%s), want a failure", status.State, status.Message)
	}
	message, _, _ = strings.Cut(status.Message, ". The TrainJob has")

	if tc.Exception != "" {
		if !strings.Contains(failure.Message, tc.Want.Text) {
			return gradeMissed, message
		}
		return gradeException, message
	}

	wantRank := "(several ranks)"
	if tc.Want.Rank != nil {
		wantRank = fmt.Sprintf("(rank %d,", *tc.Want.Rank)
	}
	before, _, _ := strings.Cut(tc.script(t), cmp.Or(tc.Want.Line, "# fault"))
	wantLine := fmt.Sprintf("at train.py:%d in ", strings.Count(before, "\n")+1)
	if strings.Contains(message, "CUDA error") {
		wantLine = strings.Replace(wantLine, "at ", "at or before ", 1)
	}
	t.Logf("want %q, %q and %q", tc.Want.Text, wantLine, wantRank)

	// The message of a peer error says that the cause is in another process.
	blames := failure.Reason != trainer.FailurePeerFailed
	hasRank := strings.Contains(message, wantRank)
	namesOtherRank := strings.Contains(message, "(rank ") && !hasRank

	switch {
	case blames && namesOtherRank, blames && tc.namesOtherPod(message):
		return gradeWrongRank, message
	case hasRank && strings.Contains(message, wantLine) && strings.Contains(message, tc.Want.Text):
		return gradeRight, message
	case !blames:
		return gradeOnlyPeerError, message
	case hasRank && strings.Contains(message, "Hang") && !strings.Contains(message, "at train.py:"):
		return gradeHangWithoutLine, message
	}

	return gradeMissed, message
}

// namesOtherPod reports whether a message names a pod that does not run the rank at fault.
func (tc *diagnosticCase) namesOtherPod(message string) bool {
	if tc.Want.Rank == nil || !strings.Contains(message, "(pod ") {
		return false
	}

	return !strings.Contains(message, fmt.Sprintf("(pod %d,", *tc.Want.Rank/tc.processesPerPod()))
}

func (tc *diagnosticCase) processesPerPod() int32 { return cmp.Or(tc.Processes, 2) }

func (tc *diagnosticCase) runHealthy(t *testing.T) (grade, message string) {
	hooked := tc.prepare(t).submit()
	control := tc.prepare(t)
	control.disableHook()
	control.submit()

	if status := control.waitUntilFinished(); status.State != trainer.TrainJobComplete {
		t.Fatalf("the script fails without the hook: %s", status.Message)
	}
	if status := hooked.waitUntilFinished(); status.State != trainer.TrainJobComplete || status.LastFailure != nil {
		return gradeHarmed, status.Message
	}

	got := hooked.printedResults()
	if want := control.printedResults(); len(want) == 0 || !slices.Equal(got, want) {
		return gradeHarmed, fmt.Sprintf("got the results %q, want %q", got, want)
	}

	return gradeUnchanged, "Complete"
}

func (tr *training) waitUntilFinished() *trainer.TrainJobStatus {
	tr.t.Helper()
	for deadline := time.Now().Add(trainingTimeout); ; time.Sleep(2 * time.Second) {
		job := tr.getJob()
		if trainjob.IsFinished(job) {
			return &job.Status
		}
		if time.Now().After(deadline) {
			tr.t.Fatalf("the TrainJob is still %s: %s", job.Status.State, job.Status.Message)
		}
	}
}

// printedResults returns the digests of the trained weights in the log of the first pod.
func (tr *training) printedResults() []string {
	tr.t.Helper()
	log, err := env.Core.CoreV1().Pods(tr.namespace).GetLogs(tr.pod(0).Name, &corev1.PodLogOptions{}).DoRaw(tr.t.Context())
	if err != nil {
		tr.t.Fatal(err)
	}

	return regexp.MustCompile(`result [0-9a-f]{12}`).FindAllString(string(log), -1)
}
