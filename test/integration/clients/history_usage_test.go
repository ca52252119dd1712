package clients

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history/usage"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// One node fails a TrainJob in each of three namespaces, while one user's bug fails more on another node.
func TestUsageFindsTheFailingNode(t *testing.T) {
	t.Parallel()
	server := startHistoryServer(t, t.TempDir())
	nodes := strings.Fields(env.Kubectl(t, "get", "nodes", "-o", "jsonpath={.items[*].metadata.name}"))
	healthy, broken := nodes[0], nodes[1]

	namespaces := []string{env.Namespace(t), env.Namespace(t), env.Namespace(t)}
	fail := func(namespace, name, node string) {
		spec := harness.WithBackoffLimit(harness.WithHeldPods(builders.PlainSpec()), 0)
		spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.NodeSelector = map[string]string{corev1.LabelHostname: node}
		env.NewNamedRuntime(t, namespace, name, spec)
		env.NewTrainJob(t, namespace, name, builders.Runtime(trainer.TrainingRuntimeKind, name),
			builders.Trainer(trainer.Trainer{NumNodes: new(int32(1))}), func(job *trainer.TrainJob) { job.Labels = map[string]string{"test": "usage"} })
		env.WaitForState(t, namespace, name, trainer.TrainJobRunning, "", harness.Timeout)
		env.ExitPod(t, env.WaitForPods(t, namespace, name, 1)[0], 1)
	}
	for i := range 4 {
		fail(namespaces[0], fmt.Sprint("bug-", i), healthy)
	}
	for _, namespace := range namespaces {
		fail(namespace, "victim", broken)
	}

	shell := env.NewShell(t)
	shell.AddPlugin(t)
	run := func(command string) string {
		return shell.Run(t, fmt.Sprintf("%s -l test=usage --history-url=https://%s --history-ca-file=%s",
			strings.TrimSpace(command), server.address, filepath.Join(server.dir, "tls.crt")))
	}
	harness.Eventually(t, harness.Timeout, func() string {
		var report usage.Report
		out := run("kubectl trainjob usage -A -o json")
		if err := json.Unmarshal([]byte(out), &report); err != nil || report.Total.FailedAttempts != 7 {
			return fmt.Sprintf("got error %v, want 7 failed attempts: %s", err, out)
		}
		return ""
	})

	out := run(harness.Commands(t, "admin/history.md", "kubectl trainjob usage -A --by node"))
	t.Log(out)
	harness.ExpectOutput(t, out, "NODE NAMESPACES FAILED ATTEMPTS MOST FREQUENT CAUSE\n"+broken+" ~3 ~3 Error\n"+healthy+" ~1 ~4 Error\n"+
		"TOTAL - ~7 -\n~ The period begins before the first record …")

	out = run(harness.Commands(t, "admin/history.md", "kubectl trainjob usage -A --since"))
	t.Log(out)
	harness.ExpectOutput(t, out, namespaces[0]+" 5 … ~5\nTOTAL 7 … ~7")

	// A tenant's totals have only that tenant's TrainJobs.
	tenant := "kubectl trainjob usage -A --by node -o csv --kubeconfig=tenant --token=" + viewerToken(t, namespaces[1])
	shell.Run(t, "kubectl config view --raw -o json | sed '/client-/d; /\"token\"/d' > tenant")
	harness.ExpectOutput(t, run(tenant), broken+",1,Error,1,true\nTOTAL,0,,1,true")
}
