package logs

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	kubefake "k8s.io/client-go/kubernetes/fake"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerfake "github.com/trainjob/controller/generated/clientset/versioned/fake"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/cli/podlogs"
	"github.com/trainjob/controller/pkg/cli/transfer"
	"github.com/trainjob/controller/pkg/cli/workdir"
	"github.com/trainjob/controller/pkg/trainjob/savedlogs"
	"github.com/trainjob/controller/test/util/builders"
)

func denyClaim(context.Context, *cluster.Client, *output.Writer, transfer.LogQuery, logUser) error {
	return errors.New(`you cannot create resource "pods/exec"`)
}

// readLocally returns a claimReader that runs the real script in a directory of this machine.
func readLocally(t *testing.T, dir string) claimReader {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("install python3")
	}

	return func(ctx context.Context, _ *cluster.Client, _ *output.Writer, query transfer.LogQuery, use logUser) error {
		command := transfer.LogsCommand(dir, query)
		cmd := exec.CommandContext(ctx, command[0], command[1:]...)
		cmd.Stderr = t.Output()
		stdout, err := cmd.Output()

		return errors.Join(err, transfer.ReceiveLogs(bytes.NewReader(stdout), func(header transfer.LogHeader, log io.Reader) error {
			return use(&launch.Workdir{Claim: "results", Dir: "gpt"}, header, log)
		}))
	}
}

func TestLogsFromClaim(t *testing.T) {
	wrapper := launch.Settings{Name: "a", Workdir: &launch.Workdir{Claim: "results", Dir: "gpt"}}.Wrapper()
	settings, _ := launch.FindWrapper(wrapper)
	dir := t.TempDir()
	long := strings.Repeat("x", 3<<20) + "\n"
	for name, file := range map[string]struct {
		text string
		age  time.Duration
	}{
		".trainjob/code/" + settings.ID + "/plan.json": {age: time.Hour},
		"trainjob-logs/a/run-" + settings.ID + ".json": {text: `{"attempts": [{}]}`},
		"trainjob-logs/a/run-earlier.json":             {text: `{"attempts": [{}]}`, age: 2 * time.Hour},
		"trainjob-logs/b/run-b.json":                   {text: `{"attempts": [{}]}`, age: 3 * time.Hour},
		"trainjob-logs/b/pod-0-attempt-001.log":        {text: "of b\n", age: 3 * time.Hour},
		"trainjob-logs/a/pod-0-0-attempt-001.log":      {text: "first\n" + long + "last\n"},
		"trainjob-logs/a/pod-0-0-attempt-002.log":      {text: "2027-01-01T00:00:00Z one\n\x1b[2Jtwo\n"},
		"trainjob-logs/a/pod-1-0-attempt-002.log":      {text: "three\nfour"},
		"trainjob-logs/a/pod-0-0-attempt-003.log":      {text: "of a deleted TrainJob\n", age: 2 * time.Hour},
	} {
		path := filepath.Join(dir, name)
		written := time.Now().Add(-file.age)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(file.text), 0o644),
			os.Chtimes(path, written, written)); err != nil {
			t.Fatal(err)
		}
	}

	secondPod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:         "default",
			Name:              "p",
			CreationTimestamp: metav1.NewTime(builders.Epoch),
			Labels:            map[string]string{jobset.JobSetNameKey: "a", jobset.ReplicatedJobNameKey: "node"},
			Annotations:       map[string]string{batchv1.JobCompletionIndexAnnotation: "1"},
		},
		Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "node"}}},
		Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{
			{Name: "node", State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}},
		}},
	}

	piece := "[pod 0] " + long[:64<<10] + "\n" // A long line is split.

	const first, second = "[pod 0] 2027-01-01T00:00:00Z one\n[pod 0] two\n", "[pod 1] three\n[pod 1] four\n"
	for name, tc := range map[string]struct {
		failed    bool
		suspended bool
		// args replaces the name of the TrainJob with the value of --workdir, and a name.
		args    []string
		pods    []runtime.Object
		attempt int32
		index   int
		tail    int64
		want    string
		wantErr string
	}{
		"the latest attempt that has trained": {index: -1, tail: -1, want: first + second},
		"one pod":                             {index: 1, tail: -1, want: second},
		"the last line":                       {index: -1, tail: 1, want: "[pod 0] two\n[pod 1] four\n"},
		"more lines than there are":           {index: 1, tail: 9, want: second},
		"no lines":                            {index: -1},
		"an attempt":                          {attempt: 1, index: -1, tail: 1, want: "[pod 0] last\n"},
		"lines beyond the last chunk":         {attempt: 1, index: 0, tail: 2, want: strings.Repeat(piece, 48) + "[pod 0] \n[pod 0] last\n"},
		"a pod that remains":                  {pods: []runtime.Object{secondPod}, index: -1, tail: -1, want: first + "[pod 1] fake logs\n"},
		"a pod that never ran":                {index: 2, tail: -1, wantErr: "has no pod with index 2"},
		"the file of a deleted TrainJob":      {attempt: 3, index: 0, tail: -1, wantErr: "has no saved log"},
		"a failed upload":                     {failed: true, index: -1, tail: -1, want: first + second + "upload failed\n"},
		"a suspended run":                     {suspended: true, index: -1, tail: -1, want: first + second},
		"a deleted run":                       {args: []string{"results", "b"}, index: -1, tail: -1, want: "[pod 0] of b\n"},
		"the last run with a name":            {args: []string{"results:gpt", "a"}, index: -1, tail: -1, want: first + second},
		"the last run of a directory":         {args: []string{"results:gpt", ""}, index: 1, tail: -1, want: second},
		"a name that the directory lacks":     {args: []string{"results:gpt", "c"}, index: -1, tail: -1, wantErr: "no such log of c"},
		"a deleted run without a claim":       {args: []string{"", "b"}, index: -1, tail: -1, wantErr: "pass --workdir CLAIM"},
		"the cause of an attempt":             {failed: true, attempt: 3, index: -1, tail: -1, want: "upload failed\n"},
	} {
		t.Run(name, func(t *testing.T) {
			job := builders.TrainJobWithAttempts()
			job.Spec.Trainer = &trainer.Trainer{Command: wrapper}
			job.Status.Resources.NumNodes = new(int32(2))
			job.Status.FirstRunningTime = &metav1.Time{Time: builders.Epoch}
			job.Status.LastFailure = &trainer.Failure{Attempt: 3, ReplicatedJob: "upload"}
			if tc.suspended {
				job.Status.Conditions = nil
				job.Status.State = trainer.TrainJobSuspended
				job.Spec.Suspend = new(true)
			} else if !tc.failed {
				job.Status.Conditions = nil
				builders.State(trainer.TrainJobComplete, "Done", builders.Epoch)(job)
			}

			saved := savedlogs.Encode(job, savedlogs.Saved{savedlogs.Cause: {3: "upload failed"}})
			c := &cluster.Client{
				Namespace: job.Namespace,
				Trainer:   trainerfake.NewSimpleClientset(job).TrainerV1alpha1(),
				Core:      kubefake.NewSimpleClientset(append(tc.pods, saved)...).CoreV1(),
			}

			var out strings.Builder
			l := &logOptions{
				Selection:  podlogs.Selection{Out: output.NewWriter(&out), ErrOut: output.NewWriter(t.Output()), Index: tc.index, Tail: tc.tail},
				attempt:    tc.attempt,
				hasAttempt: func() bool { return tc.attempt != 0 },
				readClaim:  readLocally(t, dir),
			}

			t.Setenv(workdir.EnvDefault, "")
			name := job.Name
			if tc.args != nil {
				l.claim.Workdir, name = tc.args[0], tc.args[1]
			}

			err := l.run(t.Context(), c, name)
			if (err != nil) != (tc.wantErr != "") || (err != nil && !strings.Contains(err.Error(), tc.wantErr)) {
				t.Errorf("got error %v, want %q", err, tc.wantErr)
			}
			if out.String() != tc.want {
				t.Errorf("got %.500q, want %.500q", &out, tc.want)
			}
		})
	}
}
