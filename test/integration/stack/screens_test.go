package stack

import (
	"bytes"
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
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/harness"
)

var rewrite = flag.Bool("update", false, "write the screens of docs/kubectl-plugin.md, and its picture, anew")

// The namespace of the page, and what is in it at first: a job that runs, one that waits for
// nodes that are not there, and one that fetches its data before it trains.
const (
	team      = "team-a"
	pageStory = `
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
                  image: ghcr.io/example/train:3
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
---
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainingRuntime
metadata: {name: torch-with-data, namespace: team-a}
spec:
  mlPolicy: {numNodes: 4, torch: {}}
  template:
    spec:
      replicatedJobs:
      - name: dataset-initializer
        template:
          metadata: {labels: {trainer.kubeflow.org/trainjob-ancestor-step: dataset-initializer}}
          spec:
            template:
              metadata: {annotations: {trainjob.test/run-for: 6s}}
              spec: {containers: [{name: dataset-initializer, image: ghcr.io/example/fetch:1}]}
      - name: node
        dependsOn: [{name: dataset-initializer, status: Complete}]
        template:
          metadata: {labels: {trainer.kubeflow.org/trainjob-ancestor-step: trainer}}
          spec:
            template:
              metadata: {annotations: {trainjob.test/run-for: 12s}}
              spec: {containers: [{name: node, image: "ghcr.io/example/train:3"}]}
---
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata: {name: vit, namespace: team-a}
spec:
  runtimeRef: {kind: TrainingRuntime, name: torch-with-data}
`
)

// Which events there are, and what the status says of them, depends on the second in which
// a screen is taken: whoever changes the plugin or the page runs this, and CI does not.
func TestThePageOfThePluginShowsWhatItPrints(t *testing.T) {
	if !*rewrite && os.Getenv("TRAINJOB_SCREENS") == "" {
		t.Skip("run it with -update to take the screens, or with TRAINJOB_SCREENS=1 to compare them")
	}
	t.Parallel()
	inTeam(t)
	file := filepath.Join(t.TempDir(), "story.yaml")
	if err := os.WriteFile(file, []byte(pageStory), 0o600); err != nil {
		t.Fatal(err)
	}
	env.Kubectl(t, "apply", "-f", file)
	env.AwaitState(t, team, "bert", trainer.TrainJobRunning, "", harness.Soon)
	env.AwaitState(t, team, "llama", trainer.TrainJobPending, trainer.ReasonWaitingForPods, harness.Soon)

	p := openPage(t)
	p.shows(t, "status llama", "waiting for the pods", "FailedScheduling")
	p.shows(t, "status bert", "PodsReady")
	p.shows(t, "where bert -c node", "HTTPS_PROXY")
	p.shows(t, "logs bert", "loss")
	runtimes := env.Trainer.TrainerV1alpha1().TrainingRuntimes(team)
	if _, err := runtimes.Patch(t.Context(), "torch", "application/json-patch+json",
		[]byte(`[{"op":"replace","path":"/spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/image","value":"ghcr.io/example/train:4"}]`),
		metav1.PatchOptions{}); err != nil {
		t.Fatal(err)
	}
	p.shows(t, "render bert --diff", "train:4")
	reports(t, "bert", 45)
	screen, _ := watchOnTerminal(t, 100, 8, "-l", "project=nlp", "-n", team)
	p.compares(t, "watch -l project=nlp", func() string { return trimmed(screen.String()) }, "45 %", "llama")
	p.shows(t, "suspend bert", "suspended")
	p.shows(t, "rerun bert", "bert-2")

	env.AwaitState(t, team, "vit", trainer.TrainJobComplete, "", 3*harness.Soon)
	p.shows(t, "timeline vit", "Complete (")
	p.draws(t, "timeline.svg", says(t, team, []string{"<svg"}, "timeline", "vit", "-o", "svg"))
	p.close(t)
}

// inTeam makes the namespace of the page for the time of the test.
func inTeam(t *testing.T) {
	t.Helper()
	namespaces := env.Core.CoreV1().Namespaces()
	harness.Eventually(t, 3*harness.Soon, func() string { // an earlier one may be going away still
		_, err := namespaces.Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: team}}, metav1.CreateOptions{})
		if apierrors.IsAlreadyExists(err) {
			return err.Error()
		}
		if err != nil {
			t.Fatal(err)
		}
		return ""
	})
	t.Cleanup(func() {
		if err := namespaces.Delete(context.Background(), team, metav1.DeleteOptions{}); err != nil {
			t.Error(err)
		}
	})
}

// reports sets a job's progress as its training code would.
func reports(t *testing.T, name string, percentage int32) {
	t.Helper()
	harness.Eventually(t, harness.Soon, func() string {
		job := env.Job(t, team, name)
		job.Status.TrainerStatus = &trainer.TrainerStatus{ProgressPercentage: ptr.To(percentage), LastUpdatedTime: metav1.Now()}
		if _, err := env.Trainer.TrainerV1alpha1().TrainJobs(team).UpdateStatus(t.Context(), job, metav1.UpdateOptions{}); err != nil {
			return err.Error()
		}
		return ""
	})
}

// page is docs/kubectl-plugin.md. Its blocks of ```console hold one command each, and what
// it prints.
type page struct {
	file, text string
	compared   map[string]bool
}

var block = regexp.MustCompile("(?s)```console\n\\$ kubectl trainjob ([^\n]*)\n(.*?)```\n")

func openPage(t *testing.T) *page {
	t.Helper()
	p := &page{file: filepath.Join(harness.SourceDir(), "docs", "kubectl-plugin.md"), compared: map[string]bool{}}
	text, err := os.ReadFile(p.file)
	if err != nil {
		t.Fatal(err)
	}
	p.text = string(text)
	return p
}

// shows checks that a command prints what the page shows. The words say when everything has
// happened that is to be seen.
func (p *page) shows(t *testing.T, command string, words ...string) {
	t.Helper()
	p.compares(t, command, func() string { return says(t, team, nil, strings.Fields(command)...) }, words...)
}

func (p *page) compares(t *testing.T, command string, printed func() string, words ...string) {
	t.Helper()
	p.compared[command] = true
	for _, found := range block.FindAllStringSubmatchIndex(p.text, -1) {
		if p.text[found[2]:found[3]] != command {
			continue
		}
		shown, got := p.text[found[4]:found[5]], ""
		once := strings.HasPrefix(command, "rerun") || strings.HasPrefix(command, "suspend")
		harness.Eventually(t, harness.Soon, func() string {
			if got == "" || !once {
				got = printed()
			}
			missing := slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(got, word) })
			diff := cmp.Diff(lasting(shown), lasting(got))
			switch {
			case diff == "" && !missing:
				return ""
			case *rewrite && !missing:
				p.text = p.text[:found[4]] + got + p.text[found[5]:]
				return ""
			}
			return fmt.Sprintf("kubectl trainjob %s (-page +printed): if that is as it should be, run this test with -update\n%s", command, diff)
		})
		return
	}
	t.Errorf("the page does not show kubectl trainjob %s", command)
}

// draws checks that the picture of the page has the shape of one that was just drawn.
func (p *page) draws(t *testing.T, name, picture string) {
	t.Helper()
	file := filepath.Join(filepath.Dir(p.file), "images", name)
	drawn, err := os.ReadFile(file)
	if err != nil && !*rewrite {
		t.Fatal(err)
	}
	shape := func(svg string) string { return regexp.MustCompile(`([0-9.:TZ-]+[ms]?)+`).ReplaceAllString(svg, "0") }
	diff := cmp.Diff(shape(string(drawn)), shape(picture))
	if diff != "" && *rewrite {
		diff = ""
		if err := os.WriteFile(file, []byte(picture), 0o644); err != nil {
			t.Error(err)
		}
	}
	if diff != "" {
		t.Errorf("%s (-page +drawn): if that is as it should be, run this test with -update\n%s", name, diff)
	}
}

// close writes the page if asked to, and says which of its commands nobody has compared.
func (p *page) close(t *testing.T) {
	t.Helper()
	for _, found := range block.FindAllStringSubmatch(p.text, -1) {
		if !p.compared[found[1]] {
			t.Errorf("the page shows kubectl trainjob %s, and this test does not run it", found[1])
		}
	}
	if *rewrite && !t.Failed() {
		if err := os.WriteFile(p.file, []byte(p.text), 0o644); err != nil {
			t.Error(err)
		}
	}
}

// What differs from one run to the next.
var passing = []struct {
	what *regexp.Regexp
	by   string
}{
	{regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`), "TIME"},
	{regexp.MustCompile(`\b(\d+(\.\d+)?(ms|[smhd]))+\b`), "AGE"},
	{regexp.MustCompile(`(-\d+-\d+)-[a-z0-9]{5}\b`), "$1-ID"},
	{regexp.MustCompile(`(?m)(\s)node-[01](\s|$)`), "${1}NODE$2"},
	{regexp.MustCompile(` \(\d+ times\)`), ""},
}

// lasting are the lines of a screen without what differs from one run to the next: times,
// names of pods, the order of what happens within one second.
func lasting(screen string) []string {
	for _, p := range passing {
		screen = p.what.ReplaceAllString(screen, p.by)
	}
	var lines []string
	for line := range strings.Lines(screen) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	slices.Sort(lines)
	return lines
}

// trimmed is a terminal's screen without the empty space on it.
func trimmed(screen string) string {
	var text bytes.Buffer
	for line := range strings.Lines(screen) {
		if line = strings.TrimRight(line, " \n"); line != "" {
			text.WriteString(line + "\n")
		}
	}
	return text.String()
}
