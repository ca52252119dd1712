package reports

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/trainjob/controller/test/harness"
)

// inPod runs a program with the variables of a pod, and its files in another place.
func inPod(t *testing.T, pod *corev1.Pod, program ...string) string {
	t.Helper()
	path, err := exec.LookPath(program[0])
	if err != nil {
		t.Skipf("this machine has no %s", program[0])
	}
	variables, files := podConfig(t, pod)
	dir := t.TempDir()
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, strings.TrimPrefix(name, mounted)), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), path, program[1:]...)
	cmd.Env = append(os.Environ(), "NO_PROXY=127.0.0.1", "no_proxy=127.0.0.1")
	for name, value := range variables {
		if strings.HasPrefix(name, "KUBEFLOW_TRAINER_SERVER_") {
			cmd.Env = append(cmd.Env, name+"="+strings.Replace(value, mounted, dir+"/", 1))
		}
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", program[0], err, out)
	}
	return string(out)
}

func TestTheCommandOfThePageReports(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("this machine has no curl")
	}
	namespace, pods := running(t, "bert")
	blocks := 0
	for _, section := range harness.Guide(t, "progress.md") {
		for _, block := range section.Blocks {
			blocks++
			if out := inPod(t, &pods["bert"][0], "bash", "-euo", "pipefail", "-c", block); !strings.HasPrefix(out, `{"trainerStatus":`) {
				t.Errorf("it is answered %s", out)
			}
		}
	}
	if blocks != 1 {
		t.Errorf("the page has %d commands, want the one that reports", blocks)
	}
	awaitProgress(t, namespace, "bert", "45")
}

// What the known clients are written with, as strict about certificates as its newest
// version.
const python = `
import datetime, json, os, ssl, urllib.request
def said(name):
    with open(os.environ["KUBEFLOW_TRAINER_SERVER_" + name]) as file:
        return file.read().strip()
trust = ssl.create_default_context(cafile=os.environ["KUBEFLOW_TRAINER_SERVER_CA_CERT"])
trust.verify_flags |= ssl.VERIFY_X509_STRICT
status = {"lastUpdatedTime": datetime.datetime.now(datetime.timezone.utc).isoformat(), "progressPercentage": 61}
request = urllib.request.Request(os.environ["KUBEFLOW_TRAINER_SERVER_URL"], method="POST",
    data=json.dumps({"trainerStatus": status}).encode(),
    headers={"Authorization": "Bearer " + said("TOKEN"), "Content-Type": "application/json"})
with urllib.request.urlopen(request, timeout=5, context=trust) as answer:
    print(answer.status)
`

func TestPythonTrustsTheServer(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("this machine has no python3")
	}
	namespace, pods := running(t, "bert")
	if out := inPod(t, &pods["bert"][0], "python3", "-c", python); strings.TrimSpace(out) != "200" {
		t.Errorf("it is answered %s", out)
	}
	awaitProgress(t, namespace, "bert", "61")
}
