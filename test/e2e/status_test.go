//go:build linux

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// TestVisibleHang uses the default settings, so the diagnosis takes five minutes.
func TestVisibleHang(t *testing.T) {
	skipIfRecoveryTestsDisabled(t)
	t.Parallel()

	const diagnosis = "rank 1 has not joined all_reduce; it is at __init__.py:22 in load_batch"
	p := newLocalProject(t, "torch-distributed")
	p.run("--processes=2", "-e", "FINAL_ATTEMPT=2", "--", "train.py").WaitFor("weights")
	expectOutput := func(within time.Duration, pattern string, read func() string) {
		t.Helper()
		var output string
		harness.Eventually(t, within, func() string {
			if output = read(); !regexp.MustCompile(pattern).MatchString(output) {
				time.Sleep(5 * time.Second)
				return fmt.Sprintf("the output does not match %s:\n%s", pattern, output)
			}
			return ""
		})
		t.Log("\n" + output)
	}
	status := func() string { return p.user.Start(t, "status", p.job).ExpectExit(0).Output() }
	get := func() string { return env.Kubectl(t, "-n", p.namespace, "get", "trainjob", p.job, "-o", "wide") }

	plugin.WriteFile(t, p.dir(), "fault", "hang 1")
	time.Sleep(5 * time.Minute)
	// RESTARTS is followed by RUNTIME, PODS, AGE and STALLED.
	expectOutput(2*time.Minute, `Running +NoProgress +0 +\S+ +\d+ +\d\S* +\d+[ms]`, get)
	expectOutput(time.Minute, `^TrainJob .*\nHang: +`+diagnosis, status)
	if s := p.getJob().Status; !strings.Contains(s.Message, diagnosis) || s.LastProgressTime != nil || s.TrainerStatus != nil {
		t.Errorf("got status %+v, want the diagnosis and no progress", s)
	}

	plugin.WriteFile(t, p.dir(), "fault", "")
	expectOutput(time.Minute, `Running +PodsReady`, get)
	expectOutput(time.Minute, `^TrainJob .*\nState: +Running \(PodsReady\)`, status)
	p.waitForEvent("StallCleared")
	p.checkRestarts(0)
}

func TestCheckInInitContainer(t *testing.T) {
	skipIfRecoveryTestsDisabled(t)
	t.Parallel()

	p := newLocalProject(t, "torch-distributed", func(_ *scenario, spec *trainer.TrainingRuntimeSpec) {
		pod := firstPod(spec)
		pod.InitContainers = []corev1.Container{{
			Name:  "check-net",
			Image: pod.Containers[0].Image,
			Command: []string{"sh", "-c", `echo "checking $PET_MASTER_ADDR"; until [ -e /shared/fault$PET_NODE_RANK ]; do sleep 1; done
				echo "ValueError: only 7 GPUs"; exit 1`},
			VolumeMounts: pod.Containers[0].VolumeMounts,
		}}
		spec.MLPolicy.Torch.EnvInjection = &trainer.EnvInjection{
			Targets: []trainer.EnvInjectionTarget{{JobName: "node", ContainerNames: []string{"check-net"}}},
		}
	})

	const line = "check-net] checking job-node-0-0.job"
	run := p.run("--", "train.py").WaitFor(`init container "check-net" (1 of 1) is running`, "["+line)
	p.user.Start(t, "logs", p.job).ExpectExit(0, "[pod 0 "+line, "[pod 1 "+line)

	plugin.WriteFile(t, p.dir(), "fault1", "")
	t.Log(run.ExpectExit(1, "Failed: ValueError: only 7 GPUs (pod 1, ", "container check-net)").Output())
	p.user.Start(t, "logs", p.job).ExpectExit(0, "[pod 1 "+line)
	p.user.Start(t, "logs", p.job, "--attempt", "1").ExpectExit(0, "End of the log of ", "checking job-node-0-0.job\nValueError: only 7 GPUs")
}
