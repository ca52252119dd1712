package chaos

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

// fullJob is a job that says something about everything.
const fullJob = `
metadata:
  labels: {team: vision}
  annotations: {note: "a job"}
spec:
  runtimeRef: {apiGroup: trainer.kubeflow.org, kind: TrainingRuntime, name: runtime}
  suspend: false
  activeDeadlineSeconds: 3600
  ttlSecondsAfterFinished: 3600
  labels: {stage: test}
  annotations: {cost: low}
  initializer:
    dataset: {storageUri: "hf://data/set", env: [{name: A, value: b}]}
    model: {storageUri: "hf://some/model", env: [{name: A, value: b}]}
  trainer:
    image: "image:1"
    command: [torchrun, train.py]
    args: ["--epochs", "3"]
    numNodes: 2
    numProcPerNode: 2
    env: [{name: A, value: b}, {name: C, value: "$(A)"}]
    resourcesPerNode: {requests: {cpu: "1", memory: 1Gi}, limits: {nvidia.com/gpu: "2"}}
  runtimePatches:
  - manager: example.com/someone
    trainingRuntimeSpec:
      template:
        spec:
          replicatedJobs:
          - name: node
            template:
              metadata: {labels: {a: b}}
              spec:
                template:
                  spec:
                    nodeSelector: {zone: x}
                    tolerations: [{key: gpu, operator: Exists}]
                    containers: [{name: node, env: [{name: B, value: c}]}]
`

// spoiler puts hostile values into objects.
type spoiler struct{ chance *rand.Rand }

// place is a field or an element.
type place struct {
	get func() any
	set func(any)
	cut func()
}

// places of a tree.
func places(tree any) []place {
	var all []place
	switch v := tree.(type) {
	case map[string]any:
		keys := make([]string, 0, len(v))
		for key := range v {
			keys = append(keys, key)
		}
		slices.Sort(keys) // so that a seed repeats a run
		for _, key := range keys {
			all = append(all, place{
				get: func() any { return v[key] }, set: func(value any) { v[key] = value }, cut: func() { delete(v, key) },
			})
			all = append(all, places(v[key])...)
		}
	case []any:
		for i := range v {
			all = append(all, place{get: func() any { return v[i] }, set: func(value any) { v[i] = value }, cut: func() { v[i] = nil }})
			all = append(all, places(v[i])...)
		}
	}
	return all
}

// spoil changes one to three places.
func (s spoiler) spoil(tree map[string]any) {
	for range 1 + s.chance.IntN(3) {
		all := places(tree)
		if len(all) == 0 {
			return
		}
		at := all[s.chance.IntN(len(all))]
		if s.chance.IntN(8) == 0 {
			at.cut()
			continue
		}
		at.set(s.instead(at.get()))
	}
}

// instead of a value: mostly one of its type, or nobody but the schema would see it.
func (s spoiler) instead(value any) any {
	if s.chance.IntN(10) == 0 {
		return pick(s.chance, []any{nil, "", float64(0), true, []any{}, map[string]any{}, deep(100)})
	}
	switch v := value.(type) {
	case string:
		return pick(s.chance, texts(v))
	case float64, int64:
		return pick(s.chance, []any{int64(0), int64(-1), int64(math.MaxInt32), int64(math.MaxInt32) + 1, int64(math.MaxInt64), 1.5, int64(65536), int64(1)})
	case bool:
		return !v
	case []any:
		return s.list(v)
	case map[string]any:
		return s.fields(v)
	}
	return deep(3)
}

func texts(v string) []any {
	return []any{
		"", strings.Repeat("x", 63), strings.Repeat("x", 64), strings.Repeat("x", 254), strings.Repeat("ü", 70_000),
		"\x00", "a\u202eb\u0085\ufeff", "../../etc/passwd", "$(PET_NNODES)$(", "{{.Env}}", "UPPER_case", "-", "9" + v, v + "\n", " " + v,
		"kubernetes.io/" + v, "1e400", "99999999999999Gi", "-5", "0x7f", "!!binary abc", "a: &a [*a,*a]", "jobset.sigs.k8s.io/" + v, "node", "launcher", "auto", "gpu",
		"trainer.kubeflow.org/" + v, "PET_NNODES", "on", "1_000", "2001-01-01", "</script>", "%s%n", `{"a":`,
	}
}

// list is one with nothing, twice the same, or very much in it.
func (s spoiler) list(v []any) any {
	switch s.chance.IntN(4) {
	case 0:
		return []any{}
	case 1:
		return append(slices.Clone(v), v...)
	case 2:
		if len(v) == 0 {
			return []any{nil}
		}
		long := make([]any, 0, 500)
		for range 500 {
			long = append(long, v[0])
		}
		return long
	}
	return []any{nil}
}

// fields is a map with one field more, or many.
func (s spoiler) fields(v map[string]any) any {
	more := map[string]any{}
	for key, value := range v {
		more[key] = value
	}
	if s.chance.IntN(2) == 0 {
		text := pick(s.chance, texts("key")).(string)
		more[text] = pick(s.chance, texts("value"))
		return more
	}
	for i := range 500 {
		more[fmt.Sprint("key-", i)] = "value"
	}
	return more
}

func deep(levels int) any {
	var value any = "bottom"
	for range levels {
		value = map[string]any{"spec": []any{value}}
	}
	return value
}

func pick(chance *rand.Rand, from []any) any { return from[chance.IntN(len(from))] }

// shipped are the specs of the runtimes of this project.
func shipped(t *testing.T) []map[string]any {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(harness.SourceDir(), "artifacts", "runtimes", "*.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var specs []map[string]any
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var object map[string]any
		if err := yaml.Unmarshal(text, &object); err != nil {
			t.Fatal(err)
		}
		if spec, ok := object["spec"].(map[string]any); ok {
			specs = append(specs, spec)
		}
	}
	if len(specs) < 5 {
		t.Fatalf("only %d shipped runtimes were found", len(specs))
	}
	return specs
}

func object(kind, namespace, name string, tree map[string]any) *unstructured.Unstructured {
	o := &unstructured.Unstructured{Object: tree}
	o.SetAPIVersion(trainer.SchemeGroupVersion.String())
	o.SetKind(kind)
	o.SetNamespace(namespace)
	o.SetName(name)
	return o
}

// throw creates n hostile jobs, each with a runtime of its own, and returns the names of
// those that the API server took.
func throw(t *testing.T, s spoiler, namespace string, n int) []string {
	t.Helper()
	runtimes := env.Dynamic.Resource(trainer.SchemeGroupVersion.WithResource("trainingruntimes")).Namespace(namespace)
	jobs := env.Dynamic.Resource(trainer.SchemeGroupVersion.WithResource("trainjobs")).Namespace(namespace)
	specs := shipped(t)
	var taken []string
	for i := range n {
		name := fmt.Sprintf("h%d", i)
		runtime := map[string]any{"spec": specs[s.chance.IntN(len(specs))]}
		runtime = (&unstructured.Unstructured{Object: runtime}).DeepCopy().Object
		if s.chance.IntN(2) == 0 {
			s.spoil(runtime["spec"].(map[string]any))
		}
		_, err := runtimes.Create(t.Context(), object(trainer.TrainingRuntimeKind, namespace, name, runtime), metav1.CreateOptions{})
		answered(t, err)
		var job map[string]any
		if err := yaml.Unmarshal([]byte(fullJob), &job); err != nil {
			t.Fatal(err)
		}
		job["spec"].(map[string]any)["runtimeRef"].(map[string]any)["name"] = name
		if s.chance.IntN(4) > 0 {
			s.spoil(job["spec"].(map[string]any))
		}
		if _, err = jobs.Create(t.Context(), object(trainer.TrainJobKind, namespace, name, job), metav1.CreateOptions{}); err == nil {
			taken = append(taken, name)
		}
		answered(t, err)
	}
	return taken
}

// answered checks that a request was granted, or refused for what is in it and not because
// something broke.
func answered(t *testing.T, err error) {
	t.Helper()
	if err == nil || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err) || apierrors.IsForbidden(err) || apierrors.IsRequestEntityTooLargeError(err) {
		return
	}
	t.Errorf("neither taken nor refused: %v", err)
}

// untrue says what is wrong with the status of a job, "" if nothing.
func untrue(job *trainer.TrainJob, hasJobSet bool) string {
	status := job.Status
	switch {
	case job.Spec.ManagedBy != nil && *job.Spec.ManagedBy != trainer.ManagedByTrainJobController:
		if status.State != "" {
			return "it has another manager and got a state"
		}
		return ""
	case status.State == "" || status.Reason == "" || status.Message == "":
		return fmt.Sprintf("state %q, reason %q, message %q", status.State, status.Reason, status.Message)
	case harness.Broken(job) != "":
		return harness.Broken(job)
	case !hasJobSet && (status.Reason == trainer.ReasonWaitingForPods || status.Reason == trainer.ReasonPodsReady):
		return "it waits for pods without a JobSet: " + status.Message
	case hasJobSet && (status.Reason == trainer.ReasonCreationFailed || status.Reason == trainer.ReasonRuntimeInvalid):
		return "it has a JobSet, and " + status.Reason
	}
	return ""
}

// awaitTruth waits until each job says what has become of it, and counts the reasons.
func awaitTruth(t *testing.T, namespace string, names []string) map[string]int {
	t.Helper()
	var reasons map[string]int
	harness.Eventually(t, patience, func() string {
		reasons = map[string]int{}
		jobs, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).List(t.Context(), metav1.ListOptions{})
		if err != nil {
			return err.Error()
		}
		jobSets, err := env.JobSet.JobsetV1alpha2().JobSets(namespace).List(t.Context(), metav1.ListOptions{})
		if err != nil {
			return err.Error()
		}
		built := map[string]bool{}
		for _, js := range jobSets.Items {
			built[js.Name] = true
		}
		for i := range jobs.Items {
			job := &jobs.Items[i]
			if wrong := untrue(job, built[job.Name]); wrong != "" {
				return job.Name + ": " + wrong
			}
			reasons[string(job.Status.State)+"/"+job.Status.Reason]++
		}
		if len(jobs.Items) < len(names) {
			return fmt.Sprintf("%d jobs, want %d", len(jobs.Items), len(names))
		}
		return ""
	})
	return reasons
}

// wantCalm checks that the controller leaves jobs alone that nothing can be done about.
func wantCalm(t *testing.T, jobs int) {
	t.Helper()
	since := env.AuditNow(t)
	harness.Consistently(t, 5*time.Second, func() string { return "" })
	calls := env.Audit(t, since, cluster.AuditFilter{UserAgentPrefix: harness.ControllerAgent, Match: func(e cluster.AuditEvent) bool {
		return e.Verb != "watch" && e.Resource != "leases" && e.Resource != "events"
	}})
	// A creation that was refused is tried again, ever more seldom.
	if len(calls) > jobs+20 {
		t.Errorf("%d calls within five seconds for %d jobs that have come to rest: %v", len(calls), jobs, harness.Summary(calls))
	}
}

// timeToJobSet is how long a good job takes to its JobSet.
func timeToJobSet(t *testing.T, namespace string) time.Duration {
	t.Helper()
	env.NewRuntime(t, namespace, builders.TorchSpec())
	start := time.Now()
	env.NewJob(t, namespace, name)
	awaitJobSet(t, namespace)
	return time.Since(start)
}

// Thousands of jobs and runtimes that nobody should write: each gets a true status or a
// clear refusal, nothing crashes or spins, and a good job among them runs.
func TestHostileJobsHarmNobody(t *testing.T) {
	s := spoiler{random(t)}
	batches, each := 1, 50
	if long() {
		batches, each = 20, 250
	}
	for _, webhooks := range []bool{false, true} {
		t.Run(fmt.Sprint("webhooks ", webhooks), func(t *testing.T) {
			var flags []string
			if webhooks {
				flags = withWebhooks(t)
			}
			if err := env.StartController(t.Context(), flags...); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() {
				if err := env.StopController(); err != nil {
					t.Error(err)
				}
				noCrash(t)
			})
			if webhooks {
				if err := env.AwaitWebhooks(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			for batch := range batches {
				t.Run(fmt.Sprint(batch), func(t *testing.T) { throwAndLook(t, s, each) })
			}
		})
	}
}

func throwAndLook(t *testing.T, s spoiler, n int) {
	before := timeToJobSet(t, env.Namespace(t))
	namespace := env.Namespace(t)
	taken := throw(t, s, namespace, n)
	among := timeToJobSet(t, env.Namespace(t))
	reasons := awaitTruth(t, namespace, taken)
	wantCalm(t, len(taken))
	t.Logf("%d of %d taken: %v; the JobSet of a good job came after %v, before them after %v", len(taken), n, reasons, among, before)
	if len(taken) < n/20 || len(taken) == n {
		t.Errorf("%d of %d were taken: the generator is too wild or too tame", len(taken), n)
	}
}

// withWebhooks registers the webhooks until the test ends, and returns the flags to serve
// them.
func withWebhooks(t *testing.T) []string {
	t.Helper()
	address, err := harness.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	if err := env.RegisterWebhooks(t.Context(), address); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		out, err := env.TryKubectl(context.Background(), "delete", "mutatingwebhookconfiguration,validatingwebhookconfiguration", harness.WebhookName)
		if err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
	return harness.WebhookFlags(address)
}
