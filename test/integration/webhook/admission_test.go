package webhook

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// jobYAML returns a TrainJob manifest. spec must be indented by two spaces.
func jobYAML(namespace, name, spec string) string {
	return fmt.Sprintf(`apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata: {name: %s, namespace: %s}
spec:
  runtimeRef: {name: torch, kind: TrainingRuntime}
%s`, name, namespace, spec)
}

const longName = "a-name-of-forty-seven-characters-which-is-a-lot"

func TestKubectlErrors(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	restarting := builders.TorchSpec()
	restarting.Template.Spec.FailurePolicy = &jobset.FailurePolicy{MaxRestarts: 3}
	runtime := &trainer.TrainingRuntime{ObjectMeta: metav1.ObjectMeta{Name: "restarting"}, Spec: restarting}
	if _, err := env.Trainer.TrainerV1alpha1().TrainingRuntimes(namespace).Create(t.Context(), runtime, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	cases := map[string]struct {
		yaml string
		want []string // Substrings of kubectl's output.
	}{
		"missing TrainingRuntime": {
			strings.Replace(jobYAML(namespace, "a", ""), "name: torch", "name: pytorch", 1),
			[]string{`The TrainJob "a" is invalid`, "spec.runtimeRef.name", `"pytorch"`, "does not exist"},
		},
		"missing ClusterTrainingRuntime": {
			strings.Replace(jobYAML(namespace, "a", ""), "{name: torch, kind: TrainingRuntime}", "{name: pytorch-missing}", 1),
			[]string{`The TrainJob "a" is invalid`, "spec.runtimeRef.name", `"pytorch-missing"`, "ClusterTrainingRuntime", "does not exist"},
		},
		"patch for an unknown container": {
			jobYAML(namespace, "a", `
  runtimePatches:
  - manager: me.example/me
    trainingRuntimeSpec:
      template: {spec: {replicatedJobs: [{name: node, template: {spec: {template: {spec: {containers: [{name: pytroch}]}}}}}]}}
`),
			[]string{`The TrainJob "a" is invalid`, "spec.runtimePatches[0]", "pytroch"},
		},
		"reserved environment variable": {
			jobYAML(namespace, "a", "  trainer: {env: [{name: PET_NNODES, value: '7'}]}\n"),
			[]string{`The TrainJob "a" is invalid`, "spec.trainer.env[0]", "PET_NNODES"},
		},
		"backoffLimit with a failurePolicy": {
			strings.Replace(jobYAML(namespace, "a", "  backoffLimit: 7\n"), "name: torch", "name: restarting", 1),
			[]string{`The TrainJob "a" is invalid`, "spec.backoffLimit", "7", "failurePolicy", "remove"},
		},
		"pod names too long": {
			jobYAML(namespace, longName, "  trainer: {numNodes: 1000}\n"),
			[]string{`is invalid`, longName + "-node-0-999-xxxxx", "63"},
		},
		"schema error comes from the API server": {
			jobYAML(namespace, "a", "  trainer: {numNodes: two}\n"),
			[]string{"spec.trainer.numNodes", "must be of type integer"},
		},
		"unsupported runtime kind": {
			strings.Replace(jobYAML(namespace, "a", ""), "kind: TrainingRuntime", "kind: Foo", 1),
			[]string{`The TrainJob "a" is invalid`, "spec.runtimeRef", "Foo", "--external-runtime-kinds"},
		},
		"envInjection into an unknown container": {
			fmt.Sprintf(`apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainingRuntime
metadata: {name: broken, namespace: %s}
spec:
  mlPolicy: {torch: {envInjection: {targets: [{jobName: node, containerNames: [sidecra]}]}}}
  template:
    spec:
      replicatedJobs:
      - name: node
        template:
          metadata: {labels: {trainer.kubeflow.org/trainjob-ancestor-step: trainer}}
          spec: {template: {spec: {containers: [{name: node, image: node:test}]}}}
`, namespace),
			[]string{`The TrainingRuntime "broken" is invalid`, "envInjection", "sidecra"},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			out, err := apply(t, tc.yaml)
			if err == nil {
				t.Fatalf("kubectl apply succeeded, want an error:\n%s", out)
			}
			for _, want := range tc.want {
				if !strings.Contains(out, want) {
					t.Errorf("output does not contain %q:\n%s", want, out)
				}
			}
			t.Log(out)
		})
	}
}

// The runtime and the TrainJob are each within the object size limit, but their JobSet is not.
func TestOversizedJobSet(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.WithLongArguments(builders.TorchSpec(), 14))
	job := builders.TrainJob("a", builders.Runtime(trainer.TrainingRuntimeKind, harness.RuntimeName),
		builders.Trainer(trainer.Trainer{Args: builders.LongArguments(14)}))
	job.Namespace = namespace
	_, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Create(t.Context(), job, metav1.CreateOptions{})
	if !apierrors.IsInvalid(err) {
		t.Fatalf("got error %v, want Invalid", err)
	}
	for _, want := range []string{"JobSet", "bytes", "limit"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("error does not contain %q: %.500s", want, err)
		}
	}
	t.Logf("%.500s", err)
}

func TestLongNameWithFewNodes(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	if out, err := apply(t, jobYAML(namespace, longName, "  suspend: true\n  trainer: {numNodes: 10}\n")); err != nil {
		t.Errorf("kubectl apply failed: %v: %s", err, out)
	}
}

func TestWarningOmitsTextOfNamespacedRuntime(t *testing.T) {
	namespace := env.Namespace(t)
	spec := builders.TorchSpec()
	claim := corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: "checkpoints"}}
	spec.Template.Spec.VolumeClaimPolicies = []jobset.VolumeClaimPolicy{{Templates: []corev1.PersistentVolumeClaim{claim}}}
	node := &spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0]
	node.VolumeMounts = append(node.VolumeMounts, corev1.VolumeMount{Name: claim.Name, MountPath: "/checkpoints"})
	env.NewRuntime(t, namespace, spec)

	out, err := apply(t, jobYAML(namespace, "a", "  ttlSecondsAfterFinished: 3600"), "--dry-run=server")

	const want = "Warning: spec.ttlSecondsAfterFinished: 3600 seconds after the TrainJob finishes, the runtime's volume claims (<omitted>) " +
		"are deleted, including any checkpoints; set retentionPolicy.whenDeleted to Retain"
	if err != nil || !strings.Contains(out, want) {
		t.Errorf("got error %v and output %q, want %q", err, out, want)
	}
}

func TestKubectlWarnings(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	out, err := apply(t, jobYAML(namespace, "a", "  suspend: true\n  ttlSecondsAfterFinished: 5\n"))
	if err != nil || !strings.Contains(out, "Warning: spec.ttlSecondsAfterFinished") ||
		!strings.Contains(out, "trainjob.trainer.kubeflow.org/a created") {
		t.Errorf("expected the TrainJob to be created with a TTL warning, got error %v and output: %s", err, out)
	}
}

// The CRD rejects this update, so the webhook must restore the deadline first.
func TestApplyWithoutDeadline(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	_, err := apply(t, jobYAML(namespace, "a", "  suspend: true\n  activeDeadlineSeconds: 86400\n"))
	harness.Must(t, err)

	out, err := apply(t, jobYAML(namespace, "a", "  suspend: true\n"))
	if err != nil || !strings.Contains(out, "Warning: spec.activeDeadlineSeconds: restored to 86400") {
		t.Errorf("got error %v and output %q, want a warning that the deadline was restored", err, out)
	}
	if env.TrainJob(t, namespace, "a").Spec.ActiveDeadlineSeconds == nil {
		t.Error("the deadline was removed")
	}
}

// A stale cache must not cause the webhook to reject a TrainJob when it and its runtime are applied from the same file.
func TestApplyRuntimeAndTrainJobTogether(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	runtimes := env.Trainer.TrainerV1alpha1().TrainingRuntimes(namespace)
	for i := range harness.ShortOrLong(10, 30) {
		name := fmt.Sprintf("together-%d", i)
		runtime := builders.TrainingRuntime(name, builders.TorchSpec())
		runtime.Namespace = namespace
		if _, err := runtimes.Create(t.Context(), runtime, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		env.NewTrainJob(t, namespace, name, builders.Runtime(trainer.TrainingRuntimeKind, name), builders.Suspend(true))
		// The webhook must also see a runtime update immediately. The next TrainJob depends on it.
		_, err := runtimes.Patch(t.Context(), name, types.JSONPatchType,
			[]byte(`[{"op":"replace","path":"/spec/template/spec/replicatedJobs/0/name","value":"worker"}]`), metav1.PatchOptions{})
		if err != nil {
			t.Fatal(err)
		}
		patch := trainer.RuntimePatch{Manager: "me.example/me", TrainingRuntimeSpec: &trainer.TrainingRuntimeSpecPatch{
			Template: &trainer.JobSetTemplatePatch{Spec: &trainer.JobSetSpecPatch{ReplicatedJobs: []trainer.ReplicatedJobPatch{{Name: "worker"}}}},
		}}
		env.NewTrainJob(t, namespace, name+"-edited", builders.Runtime(trainer.TrainingRuntimeKind, name), builders.Suspend(true), builders.Patches(patch))
	}
}

func TestPatchTimeDefaulting(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	before := time.Now().Add(-time.Second)
	job := env.NewTrainJob(t, namespace, "a", builders.Suspend(true), builders.Patches(zonePatch("one", "x"), zonePatch("two", "x")))
	times := func(job *trainer.TrainJob) [2]time.Time {
		t.Helper()
		var got [2]time.Time
		for i, patch := range job.Spec.RuntimePatches {
			if patch.Time == nil || patch.Time.Time.Before(before) || patch.Time.After(time.Now().Add(time.Second)) {
				t.Fatalf("runtimePatches[%s].time = %v, want the current time", patch.Manager, patch.Time)
			}
			got[i] = patch.Time.Time
		}
		return got
	}
	created := times(job)
	if labeled := times(env.PatchTrainJob(t, namespace, "a", `{"metadata":{"labels":{"a":"b"}}}`)); labeled != created {
		t.Errorf("got patch timestamps %v after a label was set, want %v", labeled, created)
	}
	harness.Eventually(t, harness.Timeout, func() string { // Patch timestamps have a resolution of one second.
		if time.Since(created[0]) < 1100*time.Millisecond {
			return "waiting for the next second"
		}
		return ""
	})
	env.UpdateTrainJob(t, namespace, "a", func(job *trainer.TrainJob) {
		job.Spec.RuntimePatches[1] = zonePatch("two", "y")
		job.Spec.RuntimePatches[0].Time = nil // Older clients drop this field.
	})
	changed := times(env.TrainJob(t, namespace, "a"))
	if changed[0] != created[0] || !changed[1].After(created[1]) {
		t.Errorf("got patch timestamps %v after editing the second patch, want %v followed by a later timestamp", changed, created[0])
	}
}

func TestDryRun(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	out, err := apply(t, jobYAML(namespace, "a", "  ttlSecondsAfterFinished: 5\n"), "--dry-run=server")
	if err != nil || !strings.Contains(out, "created (server dry run)") || !strings.Contains(out, "Warning: spec.ttl") {
		t.Errorf("expected a successful dry run with a TTL warning, got error %v and output: %s", err, out)
	}
	if _, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Get(t.Context(), "a", metav1.GetOptions{}); !apierrors.IsNotFound(err) {
		t.Errorf("got error %v, want NotFound", err)
	}
}

// zonePatch returns a patch that sets a node selector on the training pods.
func zonePatch(manager, value string) trainer.RuntimePatch {
	return builders.PodPatch("example.com/"+manager, "node", trainer.PodSpecPatch{NodeSelector: map[string]string{"zone": value}})
}
