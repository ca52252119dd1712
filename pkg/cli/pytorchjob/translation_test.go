package pytorchjob

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/pkg/render"
)

// The expectations in this file follow the source of Training Operator v1.9.

const otherPod = `{containers: [{name: pytorch, image: other}]}`

// renderJobSet converts a PyTorchJob that needs its own runtime, and renders the result.
func renderJobSet(t *testing.T, text string) *jobset.JobSetSpec {
	t.Helper()
	result := mustConvert(t, text)
	if result.Runtime == nil {
		t.Fatal("got no runtime, want one")
	}

	objects, err := render.Render(result.Job, render.Runtime{Spec: result.Runtime.Spec})
	if err != nil {
		t.Fatal(err)
	}

	return &objects.JobSet.Spec
}

func TestRuntimeNames(t *testing.T) {
	nameOf := func(fields string) string { return mustConvert(t, manifest(withContainer(fields))).Runtime.Name }

	names := []string{nameOf(`workingDir: /a`), nameOf(`workingDir: /b`), nameOf(`workingDir: /b, args: [x]`)}
	if unique := slices.Compact(slices.Sorted(slices.Values(names))); len(unique) != len(names) {
		t.Errorf("got runtimes %q for different settings, want different names", names)
	}
	if again := nameOf(`workingDir: /a`); again != names[0] {
		t.Errorf("got runtimes %q and %q for the same settings, want one name", names[0], again)
	}
}

func TestSuccessPolicy(t *testing.T) {
	const pod = `{containers: [{name: pytorch, image: x, workingDir: /src}]}`
	indexZero := &batchv1.SuccessPolicy{Rules: []batchv1.SuccessPolicyRule{{SucceededIndexes: new("0")}}}

	for name, tc := range map[string]struct {
		policy     string
		replicas   string
		wantJob    *batchv1.SuccessPolicy
		wantJobSet *jobset.SuccessPolicy
	}{
		"the Workers are stopped":  {policy: "Running", replicas: uniform(plainPod), wantJob: indexZero},
		"all pods are deleted":     {policy: "All", replicas: uniform(pod), wantJob: indexZero},
		"the Workers keep running": {policy: "None", replicas: uniform(pod)},
		"there is no Master":       {policy: "Running", replicas: only("Worker", 2, pod)},
		"the templates differ": {
			policy:     "Running",
			replicas:   replicas(pod, otherPod),
			wantJobSet: &jobset.SuccessPolicy{Operator: jobset.OperatorAll, TargetReplicatedJobs: []string{"master"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			spec := renderJobSet(t, manifest(tc.replicas+`, runPolicy: {cleanPodPolicy: `+tc.policy+`}`))
			if diff := cmp.Diff(tc.wantJob, spec.ReplicatedJobs[0].Template.Spec.SuccessPolicy); diff != "" {
				t.Errorf("unexpected success policy of the Job (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(tc.wantJobSet, spec.SuccessPolicy); diff != "" {
				t.Errorf("unexpected success policy of the JobSet (-want +got):\n%s", diff)
			}
		})
	}
}

func TestWorkersWaitForInitContainers(t *testing.T) {
	const masterPod = `{initContainers: [{name: download, image: x}], containers: [{name: pytorch, image: x}]}`
	got := renderJobSet(t, manifest(replicas(masterPod, plainPod))).ReplicatedJobs[1].DependsOn
	if diff := cmp.Diff([]jobset.DependsOn{{Name: "master", Status: jobset.DependencyReady}}, got); diff != "" {
		t.Errorf("unexpected dependencies of the Workers (-want +got):\n%s", diff)
	}
}

// readingLabel returns a pod that reads one of Training Operator's labels in each possible way.
func readingLabel(label string) string {
	ref := fmt.Sprintf(`fieldRef: {fieldPath: "metadata.labels['training.kubeflow.org/%s']"}`, label)
	return fmt.Sprintf(`{containers: [{name: pytorch, image: x, env: [{name: A, valueFrom: {%s}}]}],
  initContainers: [{name: init, image: x, env: [{name: A, valueFrom: {%[1]s}}]}],
  volumes: [{name: a, downwardAPI: {items: [{path: a, %[1]s}]}},
    {name: b, projected: {sources: [{downwardAPI: {items: [{path: a, %[1]s}]}}]}}]}`, ref)
}

func TestLabelReferences(t *testing.T) {
	workers := func(pod string) string { return only("Worker", 2, pod) }
	masterOnly := func(pod string) string { return only("Master", 1, pod) }
	separateWorkers := func(pod string) string { return replicas(otherPod, pod) }

	for name, tc := range map[string]struct {
		label    string
		replicas func(pod string) string
		// want is the value, or the annotation that Kubernetes or JobSet sets to it.
		want string
	}{
		"job name":                   {label: "job-name", replicas: uniform, want: "jobset.sigs.k8s.io/jobset-name"},
		"operator name":              {label: "operator-name", replicas: uniform, want: "pytorchjob-controller"},
		"index without a Master":     {label: "replica-index", replicas: workers, want: "batch.kubernetes.io/job-completion-index"},
		"index with two templates":   {label: "replica-index", replicas: separateWorkers, want: "jobset.sigs.k8s.io/job-index"},
		"type without a Master":      {label: "replica-type", replicas: workers, want: "worker"},
		"type without Workers":       {label: "replica-type", replicas: masterOnly, want: "master"},
		"type with two templates":    {label: "replica-type", replicas: separateWorkers, want: "worker"},
		"role of the Master":         {label: "job-role", replicas: masterOnly, want: "master"},
		"role of a Master's Workers": {label: "job-role", replicas: separateWorkers, want: ""},
	} {
		t.Run(name, func(t *testing.T) {
			rjobs := renderJobSet(t, manifest(tc.replicas(readingLabel(tc.label)))).ReplicatedJobs
			template := rjobs[len(rjobs)-1].Template.Spec.Template

			var refs []*corev1.ObjectFieldSelector
			for _, container := range slices.Concat(template.Spec.InitContainers, template.Spec.Containers) {
				if i := slices.IndexFunc(container.Env, func(env corev1.EnvVar) bool { return env.Name == "A" }); i >= 0 {
					refs = append(refs, container.Env[i].ValueFrom.FieldRef)
				}
			}
			for _, volume := range template.Spec.Volumes {
				switch volume.Name {
				case "a":
					refs = append(refs, volume.DownwardAPI.Items[0].FieldRef)
				case "b":
					refs = append(refs, volume.Projected.Sources[0].DownwardAPI.Items[0].FieldRef)
				}
			}

			var got []string
			for _, ref := range refs {
				key := strings.TrimSuffix(strings.TrimPrefix(ref.FieldPath, "metadata.annotations['"), "']")
				if value, isConstant := template.Annotations[key]; isConstant {
					key = value
				}
				got = append(got, key)
			}
			if diff := cmp.Diff(slices.Repeat([]string{tc.want}, 4), got); diff != "" {
				t.Errorf("unexpected values (-want +got):\n%s", diff)
			}
		})
	}
}

func TestOverriddenVariableCanReadAnyLabel(t *testing.T) {
	const rank = `{name: RANK, valueFrom: {fieldRef: {fieldPath: "metadata.labels['training.kubeflow.org/replica-index']"}}}`
	env := mustConvert(t, manifest(withContainer(`env: [`+rank+`]`))).Job.Spec.Trainer.Env
	if !slices.Contains(env, corev1.EnvVar{Name: "RANK", Value: "$(PET_NODE_RANK)"}) {
		t.Errorf("got variables %v, want Training Operator's RANK", env)
	}
}

func TestManyVariables(t *testing.T) {
	variables := `{name: V0, value: $(RANK)}`
	for i := range 200 {
		variables += fmt.Sprintf(", {name: V%d, value: $(V%d)}", i+1, i)
	}

	text := manifest(withContainer(`env: [` + variables + `]`))
	if got := len(mustConvert(t, text).Job.Spec.Trainer.Env); got != 0 {
		t.Errorf("spec.trainer.env has %d variables, want all of them in the runtime", got)
	}

	node := renderJobSet(t, text).ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0]
	if got := expandEnv(node, "2")["V200"]; got != "2" {
		t.Errorf("the last variable is %q, want the rank 2", got)
	}
}

func TestContainerAnnotations(t *testing.T) {
	const prefix = "container.apparmor.security.beta.kubernetes.io/"
	spec := strings.ReplaceAll(uniform(plainPod), "template: {", "template: {metadata: {annotations: {"+prefix+"pytorch: unconfined}}, ")
	annotations := renderJobSet(t, manifest(spec)).ReplicatedJobs[0].Template.Spec.Template.Annotations
	if annotations[prefix+"node"] != "unconfined" || annotations[prefix+"pytorch"] != "" {
		t.Errorf("got annotations %v, want the profile only for container node", annotations)
	}
}

func TestUntranslatableReferences(t *testing.T) {
	const (
		container = "containers[0]."
		podName   = `env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}], `
		affinity  = `{containers: [{name: pytorch, image: x}], affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution:
  [{topologyKey: zone, labelSelector: {matchLabels: {training.kubeflow.org/job-name: bert}}}]}}}`
	)

	for name, tc := range map[string]struct{ spec, wantField string }{
		"the index of a Master's Workers": {spec: uniform(readingLabel("replica-index")), wantField: container + "env[0].valueFrom.fieldRef.fieldPath"},
		"the type of either replica":      {spec: uniform(readingLabel("replica-type")), wantField: "volumes[0].downwardAPI.items[0].fieldRef.fieldPath"},
		"the role of the first Worker":    {spec: only("Worker", 2, readingLabel("job-role")), wantField: "initContainers[0].env[0].valueFrom"},
		"a label in an affinity":          {spec: uniform(affinity), wantField: "affinity.podAffinity"},
		"a label in a script":             {spec: withContainer(`args: [wait -l training.kubeflow.org/job-role=master]`), wantField: container + "args[0]"},
		"a computed index":                {spec: withContainer(`args: [bert-worker-$i]`), wantField: container + "args[0]"},
		"a computed job name":             {spec: withContainer(`args: ["${JOB}-master-0"]`), wantField: container + "args[0]"},
		"a rank from the host name":       {spec: withContainer(`args: ["${HOSTNAME##*-}"]`), wantField: container + "args[0]"},
		"a rank from a pipe":              {spec: withContainer(`args: ["$(hostname | cut -d- -f3)"]`), wantField: container + "args[0]"},
		"a role from the pod's name":      {spec: withContainer(podName + `args: ['[[ "$POD" == *master* ]]']`), wantField: container + "args[0]"},
		"a role from a copy of the name":  {spec: withContainer(`args: ['H=$(hostname); [[ $H == *master* ]]']`), wantField: container + "args[0]"},
		"a comparison with the Master":    {spec: withContainer(`args: ['[ "$MASTER_ADDR" = "$HOSTNAME" ]']`), wantField: container + "args[0]"},
		"a role in Python":                {spec: withContainer(`args: ["if 'master' in socket.gethostname(): save()"]`), wantField: container + "args[0]"},
		"a rank in Python":                {spec: withContainer(`args: ["os.environ['HOSTNAME'].split('-')"]`), wantField: container + "args[0]"},
		"checkpoints for each pod name":   {spec: withContainer(podName + `args: [--resume=/ckpt/$(POD)]`), wantField: container + "args[0]"},
		"a host or a file":                {spec: withContainer(`args: [bert-master-0.ckpt]`), wantField: container + "args[0]"},
		"a directory for each pod name": {
			spec:      withContainer(podName + `volumeMounts: [{name: a, mountPath: /a, subPathExpr: $(POD)}]`),
			wantField: container + "volumeMounts[0].subPathExpr",
		},
		"a variable that extends itself": {spec: withContainer(`env: [{name: A, value: a}, {name: A, value: "$(A):b"}]`), wantField: container + "env[0]"},
		"a reference to an overridden variable": {
			spec: withContainer(`env: [{name: MASTER_PORT, value: "1"}, {name: B, value: $(MASTER_PORT)}]`), wantField: container + "env[0]",
		},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := convertYAML(t, manifest(tc.spec)); err == nil || !strings.Contains(err.Error(), ".template.spec."+tc.wantField) {
				t.Errorf("got error %v, want one for %s", err, tc.wantField)
			}
		})
	}
}

func TestHarmlessNames(t *testing.T) {
	for _, script := range []string{
		`IP=$(hostname -I | awk '{print $1}')`,
		`hostname -i | cut -d' ' -f1`,
		`hostname = socket.gethostname()`,
		`echo "hostname = $(hostname)" > /logs/$HOSTNAME.log`,
		`torchrun train.py > /out/${RUN}-worker-${i}.log`,
		`--run-name "$EXP-worker-$RANK"`,
		`pip install ${PKG}-master-20240101.tar.gz`,
	} {
		if got := mustConvert(t, manifest(withContainer(fmt.Sprintf("args: [%q]", script)))).Job.Spec.Trainer.Args[0]; got != script {
			t.Errorf("converted %q to %q", script, got)
		}
	}
}

func TestDeadline(t *testing.T) {
	text := manifest(`runPolicy: {activeDeadlineSeconds: 900}, ` + uniform(plainPod))
	if got := mustConvert(t, text).Job.Spec.ActiveDeadlineSeconds; got == nil || *got != 900 {
		t.Errorf("got deadline %v, want 900", got)
	}

	for _, waiting := range []string{
		strings.Replace(text, "runPolicy: {", "runPolicy: {suspend: true, ", 1),
		strings.Replace(text, "name: bert", "name: bert, labels: {kueue.x-k8s.io/queue-name: q}", 1),
	} {
		if _, err := convertYAML(t, waiting); err == nil || !strings.Contains(err.Error(), "spec.runPolicy.activeDeadlineSeconds") {
			t.Errorf("got error %v for %s, want one for the deadline", err, waiting)
		}
	}
}
