package stack

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// At each interval, Flux takes over the fields of every manager whose name starts with "kubectl", and applies Git's version.
func TestPluginSuspendBesideFlux(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	runtime := env.NewRuntime(t, namespace, harness.WithHeldPods(builders.TorchSpec()))
	jobs := env.Trainer.TrainerV1alpha1().TrainJobs(namespace)
	flux := metav1.PatchOptions{FieldManager: "kustomize-controller", Force: new(true)}
	apply := func() *trainer.TrainJob {
		job, err := jobs.Patch(t.Context(), "a", types.ApplyPatchType, fmt.Appendf(nil,
			`{apiVersion: trainer.kubeflow.org/v1alpha1, kind: TrainJob, metadata: {name: a}, spec: {runtimeRef: {kind: TrainingRuntime, name: %s}}}`,
			runtime.Name), flux)
		harness.Must(t, err)

		return job
	}

	apply()
	expectOutput(t, namespace, []string{"a suspended"}, "suspend", "a")

	entries := env.TrainJob(t, namespace, "a").ManagedFields
	for i := range entries {
		if strings.HasPrefix(entries[i].Manager, "kubectl") {
			entries[i].Manager, entries[i].Operation = flux.FieldManager, metav1.ManagedFieldsOperationApply
		}
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"managedFields": entries}})
	harness.Must(t, err)
	_, err = jobs.Patch(t.Context(), "a", types.MergePatchType, patch, metav1.PatchOptions{FieldManager: flux.FieldManager})
	harness.Must(t, err)

	if !trainjob.IsSuspended(apply()) {
		t.Error("Flux has resumed the TrainJob")
	}
}

func TestPluginRunBesideBusyQuota(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	env.Kubectl(t, "-n", p.Namespace, "create", "quota", "busy", "--hard=count/secrets=100")
	env.WaitForField(t, p.Namespace, "quota/busy", "{.status.hard.count/secrets}", "100")

	// In a busy namespace, the other API servers keep changing the quota.
	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	writers.Go(func() {
		for ctx.Err() == nil {
			patch := fmt.Appendf(nil, `{"metadata":{"annotations":{"example.com/tick":"%d"}}}`, time.Now().UnixNano())
			_, _ = env.Core.CoreV1().ResourceQuotas(p.Namespace).Patch(ctx, "busy", types.MergePatchType, patch, metav1.PatchOptions{})
		}
	})

	for i := range 5 {
		p.run(t, fmt.Sprintf("-d --name=run-%d --workdir=None train.py", i)).ExpectExit(0)
	}
	p.run(t, "-d --name=run-0 --workdir=None train.py").ExpectExit(1, "already exists")
}

func TestLimitsPolicy(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	p.createClaim(t, "results", corev1.ReadWriteMany)
	limited := builders.TorchSpec()
	limited.RunPolicy = &trainer.RunPolicy{TTLSecondsAfterFinished: new(int32(3600))}
	env.NewNamedRuntime(t, p.Namespace, "limited", limited)

	// Other tests use "never", so limit the documented policy to this namespace.
	shell := env.NewShell(t)
	shell.Write(t, "only-here.yaml", "    matchConditions: [{name: test, expression: \"request.namespace == '"+p.Namespace+"'\"}]\n")
	command := strings.TrimSpace(harness.Commands(t, "admin/security.md", "kubectl apply"))
	shell.Run(t, command+" --dry-run=server -o yaml | sed '0,/^  spec:$/!b; /^  spec:$/r only-here.yaml' | kubectl create -f -")
	t.Cleanup(func() {
		_, _ = env.TryKubectl(context.Background(), "delete", "validatingadmissionpolicies,validatingadmissionpolicybindings", "trainjob-limits")
	})
	harness.Eventually(t, harness.Timeout, func() string {
		job := builders.TrainJob("probe", builders.UID(""), builders.Deadline(1<<30), builders.Runtime(trainer.TrainingRuntimeKind, "limited"))
		job.Namespace, job.ResourceVersion = p.Namespace, ""
		_, err := env.Trainer.TrainerV1alpha1().TrainJobs(p.Namespace).Create(t.Context(), job, metav1.CreateOptions{DryRun: []string{"All"}})
		if !strings.Contains(fmt.Sprint(err), "14 days") {
			return fmt.Sprintf("got error %v, want the policy's", err)
		}
		return ""
	})

	p.run(t, "-d --workdir=results --deadline=1095d train.py").ExpectExit(1, "spec.activeDeadlineSeconds is 94608000: use at most 1209600")
	p.run(t, "-d --workdir=results --runtime=limited --ttl=never train.py").ExpectExit(1, "use at most 2592000 (30 days)")
	p.run(t, "-d --workdir=results --ttl=never --deadline=14d train.py").ExpectExit(0)

	p.run(t, "-d --workdir=results --runtime=limited --name=plain train.py").ExpectExit(0)
	for _, field := range []string{"activeDeadlineSeconds", "ttlSecondsAfterFinished"} {
		patch := `{"spec":{"` + field + `":94608000}}`
		if out, err := env.TryKubectl(t.Context(), "-n", p.Namespace, "patch", "trainjob", "plain", "--type=merge", "-p", patch); err == nil {
			t.Errorf("a tenant can add %s later: %s", field, out)
		}
	}
}
