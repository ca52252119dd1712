//go:build unix

package render

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/container"
)

var withXGBoost = withFramework(trainer.MLPolicySource{XGBoost: &trainer.XGBoostMLPolicySource{}})

func TestXGBoostWithoutWait(t *testing.T) {
	command := []string{"python", "train.py"}
	for name, job := range map[string]*trainer.TrainJob{
		"no backoff limit": trainJob(withTrainer(trainer.Trainer{Command: command})),
		"one pod":          trainJob(withRetries, withTrainer(trainer.Trainer{Command: command, NumNodes: new(int32(1))})),
		"no command":       trainJob(withRetries, withTrainer(trainer.Trainer{Args: command})),
	} {
		got := trainerPod(t, mustRender(t, job, torchRuntime(withXGBoost))).Containers[0].Command
		if want := job.Spec.Trainer.Command; !slices.Equal(got, want) {
			t.Errorf("%s: got the command %q, want %q", name, got, want)
		}
	}
}

func TestXGBoostInKatibTrial(t *testing.T) {
	job := trainJob(withRetries, withTrainer(trainer.Trainer{Command: []string{"echo"}, Args: []string{"--lr=0.1"}, NumNodes: new(int32(2))}))
	job.OwnerReferences = []metav1.OwnerReference{{APIVersion: "kubeflow.org/v1beta1", Kind: "Trial"}}
	node := trainerPod(t, mustRender(t, job, torchRuntime(withXGBoost))).Containers[0]

	// Katib's webhook does this to pod 0.
	node.Args = []string{strings.Join(slices.Concat(node.Command, node.Args), " ") + " && echo completed"}
	node.Command = []string{"sh", "-c"}

	got := container.Run(t, &node, map[string]string{batchv1.JobCompletionIndexAnnotation: "0"})
	if want := "--lr=0.1\ncompleted\n"; got != want {
		t.Errorf("got the output %q, want %q", got, want)
	}

	job.OwnerReferences[0].APIVersion = "example.com/v1"
	if got := trainerPod(t, mustRender(t, job, torchRuntime(withXGBoost))).Containers[0].Command; got[0] != "/bin/sh" {
		t.Errorf("got the command %q for a Trial of another API group, want the wrapper", got)
	}
}

// scriptTimeoutRegexp matches the timeouts in the script that waits for the tracker.
var scriptTimeoutRegexp = regexp.MustCompile(`, 600?,`)

// newXGBoostPod returns the command of the only pod in one of two replicas, which prints its index
// and an argument.
func newXGBoostPod(t *testing.T, replica, trackerPort, timeoutSeconds int) *exec.Cmd {
	t.Helper()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("python3 is not installed")
	}

	settings := trainer.Trainer{Command: []string{"/bin/sh", "-c", `echo "$DMLC_TASK_ID $0"`}, Args: []string{"a  *"}}
	pod := trainerPod(t, mustRender(t, trainJob(withRetries, withTrainer(settings)), torchRuntime(withXGBoost, withTwoReplicas)))
	annotations := map[string]string{jobset.JobIndexKey: fmt.Sprint(replica), batchv1.JobCompletionIndexAnnotation: "0"}

	cmd := container.Command(t, &pod.Containers[0], annotations)
	cmd.Env = append(cmd.Env, "DMLC_TRACKER_URI=127.0.0.1", fmt.Sprint("DMLC_TRACKER_PORT=", trackerPort))
	for i := range cmd.Args {
		cmd.Args[i] = scriptTimeoutRegexp.ReplaceAllString(cmd.Args[i], fmt.Sprintf(", %d,", timeoutSeconds))
	}

	return cmd
}

func TestXGBoostWait(t *testing.T) {
	tracker, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer tracker.Close()
	port := tracker.Addr().(*net.TCPAddr).Port

	install := func(version string) []string {
		dir := t.TempDir()
		if err := os.CopyFS(dir, fstest.MapFS{"xgboost-" + version + ".dist-info/METADATA": {Data: []byte("Version: " + version)}}); err != nil {
			t.Fatal(err)
		}
		return []string{"PYTHONPATH=" + dir}
	}

	// Nothing can listen on port 0.
	for name, tc := range map[string]struct {
		replica, port, timeout int
		env                    []string
		waits                  bool
	}{
		"the wait ends when the tracker listens":  {replica: 1, port: port, timeout: 86400, env: install("2.1.1"), waits: true},
		"the command starts after the timeout":    {replica: 1, timeout: 1, waits: true},
		"an image without Python does not wait":   {replica: 1, env: []string{"PATH=" + t.TempDir()}},
		"a tracker that would hang is not probed": {replica: 1, env: install("2.0.3")},
	} {
		t.Run(name, func(t *testing.T) {
			want := fmt.Sprintf("%d a  *\n", tc.replica)
			if tc.waits {
				want = fmt.Sprintf("Waiting up to %d seconds for the XGBoost tracker at 127.0.0.1:%d\n%s", tc.timeout, tc.port, want)
			}

			cmd := newXGBoostPod(t, tc.replica, tc.port, tc.timeout)
			cmd.Env = append(cmd.Env, tc.env...)
			if got, err := cmd.CombinedOutput(); err != nil || string(got) != want {
				t.Errorf("got error %v and output %q, want %q", err, got, want)
			}
		})
	}
}

func TestXGBoostWaitOfFirstPod(t *testing.T) {
	for name, tc := range map[string]struct {
		host     string
		timeout  int
		timesOut bool
	}{
		"the wait ends although no tracker listens": {host: "127.0.0.1", timeout: 86400},
		// This address is reserved for documentation, so it belongs to no interface.
		"the address of another pod does not end the wait": {host: "203.0.113.1", timeout: 2, timesOut: true},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := newXGBoostPod(t, 0, 0, tc.timeout)
			cmd.Env = append(cmd.Env, "DMLC_TRACKER_URI="+tc.host)
			want := fmt.Sprintf("Waiting up to %d seconds for %s to resolve to this pod\n0 a  *\n", tc.timeout, tc.host)

			start := time.Now()
			if got, err := cmd.CombinedOutput(); err != nil || string(got) != want {
				t.Errorf("got error %v and output %q, want %q", err, got, want)
			}
			if elapsed := time.Since(start); tc.timesOut && elapsed.Seconds() < float64(tc.timeout) {
				t.Errorf("the command started after %v, want at least %d seconds", elapsed, tc.timeout)
			}
		})
	}
}

func TestXGBoostWaitStopsOnSIGTERM(t *testing.T) {
	cmd := newXGBoostPod(t, 1, 0, 600)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // In a container, the probe ends with PID 1.

	if line, err := bufio.NewReader(stdout).ReadString('\n'); !strings.HasPrefix(line, "Waiting up to 600 seconds") {
		t.Fatalf("got error %v and output %q, want the pod to wait", err, line)
	}
	cmd.Process.Signal(syscall.SIGTERM)
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 143 {
		t.Errorf("got %v, want exit code 143", err)
	}
}
