package sdk

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

func TestDecode(t *testing.T) {
	const head = `{"metadata":{"name":"a"},"spec":{"runtimeRef":{"name":"torch"}},"status":`
	for name, tc := range map[string]struct {
		text string
		want string // substring of the error, or "" for success
	}{
		"complete status": {
			text: head + `{"jobsStatus":[{"name":"node","ready":1,"succeeded":0,"failed":0,"active":1,"suspended":0}]}}`,
		},
		"unknown fields":         {text: head + `{"state":"Running","nodes":2,"jobsStatus":[]}}`},
		"optional field is null": {text: head + `{"conditions":null}}`},
		"missing job count": {
			text: head + `{"jobsStatus":[{"name":"node","ready":1,"succeeded":0,"failed":0,"active":1}]}}`,
			want: ".status.jobsStatus[0].suspended is required",
		},
		"required field is null": {
			text: head + `{"jobsStatus":[{"name":null,"ready":1,"succeeded":0,"failed":0,"active":1,"suspended":0}]}}`,
			want: ".name is required",
		},
		"job count is a string": {
			text: head + `{"jobsStatus":[{"name":"node","ready":"1","succeeded":0,"failed":0,"active":1,"suspended":0}]}}`,
			want: "cannot unmarshal string",
		},
		"condition without a reason": {
			text: head + `{"conditions":[{"type":"Complete","status":"True","lastTransitionTime":"2026-03-01T12:00:00Z","message":""}]}}`,
			want: ".status.conditions[0].reason is required",
		},
		"missing runtimeRef": {
			text: `{"metadata":{"name":"a"},"spec":{}}`,
			want: ".spec.runtimeRef is required",
		},
		"patch without a manager": {
			text: `{"spec":{"runtimeRef":{"name":"torch"},"runtimePatches":[{}]}}`,
			want: ".spec.runtimePatches[0].manager is required",
		},
	} {
		t.Run(name, func(t *testing.T) {
			var model trainJobModel
			err := decode([]byte(tc.text), &model)
			if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got error %v, want %q", err, tc.want)
			}
		})
	}
	var runtime runtimeModel
	if err := decode([]byte(`{"spec":{"mlPolicy":{"flux":{"numProcPerNode":"1"}}}}`), &runtime); err == nil {
		t.Error("expected an error for a string in an integer field")
	}
	err := decode([]byte(`{"spec":{"template":{"spec":{"replicatedJobs":[`+
		`{"template":{"spec":{"template":{"spec":{"containers":[{"name":"node"},{"image":"x"}]}}}},"name":"node"}]}}}}`), &runtime)
	if err == nil || !strings.Contains(err.Error(), "containers[1].name is required") {
		t.Errorf("got error %v, want an error for the missing container name", err)
	}
}

func TestStatus(t *testing.T) {
	condition := func(conditionType string, status metav1.ConditionStatus) []metav1.Condition {
		return []metav1.Condition{{Type: conditionType, Status: status}}
	}
	running := Step{Name: "node-0", Status: "Running"}
	succeeded := Step{Name: "node-1", Status: "Succeeded"}
	pending := Step{Name: "node-1", Status: "Pending"}
	for name, tc := range map[string]struct {
		conditions []metav1.Condition
		steps      []Step
		want       string
	}{
		"no pods":                               {nil, nil, Created},
		"one pod is pending":                    {nil, []Step{running, pending}, Created},
		"all pods are running or succeeded":     {nil, []Step{running, succeeded}, Running},
		"initializers are ignored":              {nil, []Step{running, {Name: "model-initializer", Status: "Running"}}, Created},
		"not Running with a False condition":    {condition("Suspended", metav1.ConditionFalse), []Step{running, succeeded}, Created},
		"not Running with an unknown condition": {condition("Pending", metav1.ConditionTrue), []Step{running, succeeded}, Created},
		"Complete is True":                      {condition(Complete, metav1.ConditionTrue), nil, Complete},
		"Complete is Unknown":                   {condition(Complete, metav1.ConditionUnknown), nil, Created},
		"Failed":                                {condition(Failed, metav1.ConditionTrue), []Step{running, succeeded}, Failed},
	} {
		t.Run(name, func(t *testing.T) {
			if got := getJobStatus(tc.conditions, tc.steps, 2); got != tc.want {
				t.Errorf("getJobStatus() = %s, want %s", got, tc.want)
			}
		})
	}
}

func TestReadRuntime(t *testing.T) {
	const head = `{metadata: {name: r, labels: {trainer.kubeflow.org/framework: torch}}, ` +
		`spec: {mlPolicy: {numNodes: 2, torch: {}}, template: {spec: {replicatedJobs: [`
	job := func(labels, container string) string {
		return `{name: node, template: {metadata: {labels: {` + labels + `}}, spec: {template: {spec: {containers: [` + container + `]}}}}}`
	}
	const step, tail = "trainer.kubeflow.org/trainjob-ancestor-step: trainer", `]}}}}`
	for name, tc := range map[string]struct {
		text string
		want Runtime
		err  string
	}{
		"GPUs are summed over all nodes": {
			text: head + job(step, `{name: node, image: x, resources: {limits: {nvidia.com/gpu: 4, cpu: 8}}}`) + tail,
			want: Runtime{Name: "r", Framework: "torch", Image: "x", Entrypoint: "torchrun", Device: "gpu", DeviceCount: "8", NumNodes: 2},
		},
		"requests are ignored": {
			text: head + job(step, `{name: node, image: x, resources: {requests: {cpu: 8}}}`) + tail,
			want: Runtime{Name: "r", Framework: "torch", Image: "x", Entrypoint: "torchrun", Device: "Unknown", DeviceCount: "Unknown", NumNodes: 2},
		},
		"limits without a device": {
			text: head + job(step, `{name: node, image: x, resources: {limits: {memory: 1Gi}}}`) + tail,
			err:  "do not include a device",
		},
		"missing ancestor label": {text: head + job("", `{name: node, image: x}`) + tail, err: "container with an image"},
		"wrong container name":   {text: head + job(step, `{name: main, image: x}`) + tail, err: "container with an image"},
		"missing image":          {text: head + job(step, `{name: node}`) + tail, err: "container with an image"},
		"missing framework label": {
			text: `{metadata: {name: r}, spec: {mlPolicy: {}, template: {spec: {replicatedJobs: [` + job(step, `{name: node, image: x}`) + tail,
			err:  "the label",
		},
		"missing mlPolicy": {
			text: `{metadata: {name: r}, spec: {template: {spec: {replicatedJobs: [` + job(step, `{name: node, image: x}`) + tail,
			err:  "spec.mlPolicy",
		},
	} {
		t.Run(name, func(t *testing.T) {
			var model runtimeModel
			if err := yaml.Unmarshal([]byte(tc.text), &model); err != nil {
				t.Fatal(err)
			}
			got, err := readRuntime(model)
			if (err == nil) != (tc.err == "") || err != nil && !strings.Contains(err.Error(), tc.err) {
				t.Fatalf("got error %v, want %q", err, tc.err)
			}
			if diff := cmp.Diff(tc.want, got); err == nil && diff != "" {
				t.Errorf("unexpected runtime (-want +got):\n%s", diff)
			}
		})
	}
}
