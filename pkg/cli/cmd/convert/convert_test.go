package convert_test

import (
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
