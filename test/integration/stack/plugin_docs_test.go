package stack

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
)

var (
	updateDocs  = flag.Bool("update", false, "update the example output in docs/tasks/kubectl-plugin.md")
	compareDocs = flag.Bool("compare", false, "compare the example output in docs/tasks/kubectl-plugin.md")
)

// The namespace and objects used in the docs: a running TrainJob and an unschedulable TrainJob.
const (
	docsNamespace = "team-a"
	docsManifests = `
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainingRuntime
metadata: {name: torch, namespace: team-a}
spec:
  mlPolicy: {numNodes: 2, torch: {}}
  template:
    spec:
      replicatedJobs:
      - name: node
        template:
          metadata: {labels: {trainer.kubeflow.org/trainjob-ancestor-step: trainer}}
          spec:
            template:
              metadata: {annotations: {trainjob.test/hold: running}}
              spec:
                containers:
                - name: node
                  image: example.com/train:3
                  env: [{name: NCCL_DEBUG, value: WARN}]
---
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata: {name: bert, namespace: team-a, labels: {project: nlp}}
spec:
  activeDeadlineSeconds: 86400
  runtimeRef: {kind: TrainingRuntime, name: torch}
  trainer:
    command: [torchrun, train.py]
    env: [{name: EPOCHS, value: "3"}]
  runtimePatches:
  - manager: example.com/platform
    trainingRuntimeSpec: {template: {spec: {replicatedJobs: [{name: node, template: {spec: {template: {spec: {
      containers: [{name: node, env: [{name: HTTPS_PROXY, value: "http://proxy:3128"}]}]}}}}}]}}}
---
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata: {name: llama, namespace: team-a, labels: {project: nlp}}
spec:
  runtimeRef: {kind: TrainingRuntime, name: torch}
  trainer:
    command: [torchrun, train.py]
    resourcesPerNode: {limits: {nvidia.com/gpu: "80"}}
`
)

// The events and status messages depend on timing, so CI does not run this test. Run it when you change the
// plugin or its documentation.
func TestPluginDocs(t *testing.T) {
	if !*updateDocs && !*compareDocs {
		t.Skip("use -update to regenerate the documented output, or -compare to compare it")
	}
	t.Parallel()
	createDocsNamespace(t)
	file := filepath.Join(t.TempDir(), "objects.yaml")
	if err := os.WriteFile(file, []byte(docsManifests), 0o600); err != nil {
		t.Fatal(err)
	}
	env.Kubectl(t, "apply", "-f", file)
	env.WaitForState(t, docsNamespace, "bert", trainer.TrainJobRunning, "", harness.Timeout)
	env.WaitForState(t, docsNamespace, "llama", trainer.TrainJobPending, corev1.PodReasonUnschedulable, harness.Timeout)

	p := loadDocsPage(t)
	p.checkCommand(t, "status llama", "is blocked", "JobSetCreated")
	p.checkCommand(t, "logs bert", "loss")
	runtimes := env.Trainer.TrainerV1alpha1().TrainingRuntimes(docsNamespace)
	if _, err := runtimes.Patch(t.Context(), "torch", "application/json-patch+json",
		[]byte(`[{"op":"replace","path":"/spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/image",`+
			`"value":"example.com/train:4"}]`),
		metav1.PatchOptions{}); err != nil {
		t.Fatal(err)
	}
	p.checkCommand(t, "render bert --diff", "train:4")
	p.checkCommand(t, "suspend bert", "suspended")
	p.checkCommand(t, "rerun bert", "bert-2")
	p.close(t)
}

// createDocsNamespace creates the namespace used in the docs and deletes it when the test ends.
func createDocsNamespace(t *testing.T) {
	t.Helper()
	namespaces := env.Core.CoreV1().Namespaces()
	harness.Eventually(t, 3*harness.Timeout, func() string { // the namespace from a previous run may still be terminating
		_, err := namespaces.Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: docsNamespace}}, metav1.CreateOptions{})
		if apierrors.IsAlreadyExists(err) {
			return err.Error()
		}
		if err != nil {
			t.Fatal(err)
		}
		return ""
	})
	t.Cleanup(func() {
		if err := namespaces.Delete(context.Background(), docsNamespace, metav1.DeleteOptions{}); err != nil {
			t.Error(err)
		}
	})
}

// setProgress sets a TrainJob's progress as its training code would.
func setProgress(t *testing.T, namespace, name string, progress trainer.TrainerStatus) {
	t.Helper()
	progress.LastUpdatedTime = metav1.Now()
	harness.Eventually(t, harness.Timeout, func() string {
		job := env.TrainJob(t, namespace, name)
		job.Status.TrainerStatus = &progress
		if _, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).UpdateStatus(t.Context(), job, metav1.UpdateOptions{}); err != nil {
			return err.Error()
		}
		return ""
	})
}

// docsPage represents docs/tasks/kubectl-plugin.md. Each console block contains one command and its output.
type docsPage struct {
	file, text      string
	checkedCommands map[string]bool
}

var consoleBlockRegexp = regexp.MustCompile("(?s)```console\n\\$ kubectl trainjob ([^\n]*)\n(.*?)```\n")

func loadDocsPage(t *testing.T) *docsPage {
	t.Helper()
	p := &docsPage{file: filepath.Join(harness.SourceDir(), "docs", "tasks", "kubectl-plugin.md"), checkedCommands: map[string]bool{}}
	text, err := os.ReadFile(p.file)
	if err != nil {
		t.Fatal(err)
	}
	p.text = string(text)
	return p
}

// checkCommand checks that a command's output matches the docs. It waits until the output contains all of the
// given substrings.
func (p *docsPage) checkCommand(t *testing.T, command string, words ...string) {
	t.Helper()
	p.checkOutput(t, command, func() string { return expectOutput(t, docsNamespace, nil, strings.Fields(command)...) }, words...)
}

func (p *docsPage) checkOutput(t *testing.T, command string, printed func() string, words ...string) {
	t.Helper()
	p.checkedCommands[command] = true
	for _, found := range consoleBlockRegexp.FindAllStringSubmatchIndex(p.text, -1) {
		if p.text[found[2]:found[3]] != command {
			continue
		}
		shown, got := p.text[found[4]:found[5]], ""
		once := strings.HasPrefix(command, "rerun") || strings.HasPrefix(command, "suspend")
		harness.Eventually(t, harness.Timeout, func() string {
			if got == "" || !once {
				got = printed()
			}
			missing := slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(got, word) })
			diff := cmp.Diff(normalizeOutput(shown), normalizeOutput(got))
			switch {
			case diff == "" && !missing:
				return ""
			case *updateDocs && !missing:
				p.text = p.text[:found[4]] + got + p.text[found[5]:]
				return ""
			}
			return fmt.Sprintf("unexpected output from kubectl trainjob %s; run with -update if the change is intended (-docs +got):\n%s",
				command, diff)
		})
		return
	}
	t.Errorf("failed to find a console block for kubectl trainjob %s in the docs", command)
}

// close reports documented commands that the test did not run, and writes the page if -update is set.
func (p *docsPage) close(t *testing.T) {
	t.Helper()
	for _, found := range consoleBlockRegexp.FindAllStringSubmatch(p.text, -1) {
		if !p.checkedCommands[found[1]] {
			t.Errorf("documented command kubectl trainjob %s is not covered by this test", found[1])
		}
	}
	if *updateDocs && !t.Failed() {
		if err := os.WriteFile(p.file, []byte(p.text), 0o644); err != nil {
			t.Error(err)
		}
	}
}

// outputNormalizers matches the parts of the output that vary between runs.
var outputNormalizers = []struct {
	pattern     *regexp.Regexp
	replacement string
}{
	{regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`), "TIME"},
	{regexp.MustCompile(`\b(\d+(\.\d+)?(ms|[smhd]))+\b`), "AGE"},
	{regexp.MustCompile(`(-\d+-\d+)-[a-z0-9]{5}\b`), "$1-ID"},
	{regexp.MustCompile(`(?m)(\s)node-[01](\s|$)`), "${1}NODE$2"},
	{regexp.MustCompile(`(?m)^Time: .*\n`), ""},
	{regexp.MustCompile(` \(\d+ times\)`), ""},
}

// normalizeOutput masks timestamps, ages and generated names in the output, and sorts its lines because the order
// of events within one second varies.
func normalizeOutput(screen string) []string {
	for _, p := range outputNormalizers {
		screen = p.pattern.ReplaceAllString(screen, p.replacement)
	}
	var lines []string
	for line := range strings.Lines(screen) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	slices.Sort(lines)
	return lines
}
