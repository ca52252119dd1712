package convert_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/trainjob/controller/pkg/cli"
)

func TestConvertFiles(t *testing.T) {
	const job = `{apiVersion: kubeflow.org/v1, kind: PyTorchJob, metadata: {name: bert},
  spec: {pytorchReplicaSpecs: {Master: {template: {spec: {containers: [{name: pytorch, image: x, workingDir: /src}]}}}}}}`
	const jsonJob = `{"apiVersion": "kubeflow.org\/v1", "kind": "PyTorchJob", "metadata": {"name": "bert"},
  "spec": {"pytorchReplicaSpecs": {"Master": {"template": {"spec": {"containers": [{"name": "pytorch", "image": "x"}]}}}}}}`

	var manyVariables string
	for i := range 129 {
		manyVariables += fmt.Sprintf("{name: V%d}, ", i)
	}

	for name, tc := range map[string]struct {
		input       string
		podTemplate string
		wantKinds   []string
		wantCode    int
		// wantLog is a substring of standard error.
		wantLog string
	}{
		"other objects are kept": {
			input:     "# comment\n---\napiVersion: v1\nkind: Secret\nmetadata: {name: token}\nunknown: field\n---\n" + job,
			wantKinds: []string{"Secret", "TrainingRuntime", "TrainJob"},
			wantLog:   "Warning: standard input, document 3: spec.runPolicy.backoffLimit",
		},
		"one template for all pods": {
			input:       strings.Replace(job, "Master:", "Worker: {template: {spec: {containers: [{name: pytorch, image: x}]}}}, Master:", 1),
			podTemplate: "Worker",
			wantKinds:   []string{"TrainJob"},
			wantLog:     "Master.template: these pods now run with the worker's values for spec.containers[0].workingDir",
		},
		"unknown template": {input: job, podTemplate: "chief", wantCode: 1, wantLog: `invalid --pod-template "chief"`},
		"list": {
			input:     `{apiVersion: v1, kind: List, items: [` + job + `]}`,
			wantKinds: []string{"TrainingRuntime", "TrainJob"},
		},
		"an error prints no objects": {
			input:    job + "\n---\n{apiVersion: kubeflow.org/v1, kind: TFJob}",
			wantCode: 1,
			wantLog:  "error: standard input, document 2: cannot convert TFJob",
		},
		"two JSON objects in a row": {
			input:     jsonJob + "\n" + strings.Replace(jsonJob, "bert", "gpt", 1),
			wantKinds: []string{"TrainJob", "TrainJob"},
		},
		"a duplicate field in JSON": {
			input:    strings.Replace(jsonJob, `"image"`, `"image": "y", "image"`, 1),
			wantCode: 1,
			wantLog:  `duplicate field "spec.pytorchReplicaSpecs.Master.template.spec.containers[0].image"`,
		},
		"a quantity that is too expensive to parse": {
			input:    strings.Replace(job, "workingDir: /src", `resources: {limits: {memory: "1e-99999999"}}`, 1),
			wantCode: 1,
			wantLog:  "oversized quantity",
		},
		"a value that the CRD rejects": {
			input:    strings.Replace(job, "spec: {", "spec: {runPolicy: {activeDeadlineSeconds: 0}, ", 1),
			wantCode: 1,
			wantLog:  "in the TrainJob, spec.activeDeadlineSeconds: Invalid value: 0",
		},
		"more variables and arguments than spec.trainer can hold": {
			input:     strings.Replace(job, "workingDir: /src", "env: ["+manyVariables+"], args: ["+strings.Repeat("a, ", 129)+"]", 1),
			wantKinds: []string{"TrainingRuntime", "TrainJob"},
		},
		"a Service selects Training Operator's label": {
			input:    job + "\n---\n{apiVersion: v1, kind: Service, metadata: {name: s}, spec: {selector: {training.kubeflow.org/job-name: bert}}}",
			wantCode: 1,
			wantLog:  `Service s: spec.selector: Invalid value: "training.kubeflow.org/job-name"`,
		},
		"a script in a ConfigMap has a replica's host name": {
			input:    "{apiVersion: v1, kind: ConfigMap, metadata: {name: c}, data: {run: nslookup bert-master-0}}\n---\n" + job,
			wantCode: 1,
			wantLog:  `ConfigMap c: data.run: Invalid value: "bert-master-0"`,
		},
		"embedded PyTorchJob": {
			input:    `{apiVersion: example.com/v1, kind: Wrapper, spec: ` + job + `}`,
			wantCode: 1,
			wantLog:  "the PyTorchJob in this Wrapper is not converted",
		},
	} {
		t.Run(name, func(t *testing.T) {
			streams, in, out, errOut := genericiooptions.NewTestIOStreams()
			in.WriteString(tc.input)
			code := cli.Run([]string{"convert", "-f", "-", "--pod-template", tc.podTemplate}, streams)
			if code != tc.wantCode || !strings.Contains(errOut.String(), tc.wantLog) {
				t.Errorf("got exit code %d and messages:\n%s\nwant %d and %q", code, errOut, tc.wantCode, tc.wantLog)
			}
			var kinds []string
			for _, match := range regexp.MustCompile(`(?m)^kind: (\w+)`).FindAllStringSubmatch(out.String(), -1) {
				kinds = append(kinds, match[1])
			}
			if diff := cmp.Diff(tc.wantKinds, kinds); diff != "" {
				t.Errorf("unexpected objects (-want +got):\n%s", diff)
			}
		})
	}
}
