package progress

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/trainjob/controller/test/util/harness"
)

// runAsPod runs a command with a pod's progress environment variables. The pod's projected files are written to a
// temporary directory.
func runAsPod(t *testing.T, pod *corev1.Pod, command ...string) string {
	t.Helper()
	path, err := exec.LookPath(command[0])
	if err != nil {
		t.Skipf("%s is not installed", command[0])
	}
	envVars, files := env.PodConfig(t, pod)
	dir := t.TempDir()
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, strings.TrimPrefix(name, harness.ProgressMountPath)), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), path, command[1:]...)
	cmd.Env = append(os.Environ(), "NO_PROXY=127.0.0.1", "no_proxy=127.0.0.1")
	for name, value := range envVars {
		if strings.HasPrefix(name, "KUBEFLOW_TRAINER_SERVER_") {
			cmd.Env = append(cmd.Env, name+"="+strings.Replace(value, harness.ProgressMountPath, dir+"/", 1))
		}
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("failed to run %s: %v\n%s", command[0], err, out)
	}
	return string(out)
}

func TestDocumentedCurlCommand(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("curl is not installed")
	}
	namespace, pods := startJobs(t, "bert")
	blocks := 0
	for _, section := range harness.Guide(t, "reference/clients.md") {
		for _, block := range section.Blocks {
			blocks++
			if out := runAsPod(t, &pods["bert"][0], "bash", "-euo", "pipefail", "-c", block); !strings.HasPrefix(out, `{"trainerStatus":`) {
				t.Errorf("got response %s, want the trainer status", out)
			}
		}
	}
	if blocks != 1 {
		t.Errorf("docs/reference/clients.md has %d command blocks, want 1", blocks)
	}
	waitForProgress(t, namespace, "bert", "45")
}

// pythonClientScript reports progress with urllib, like existing clients. It enables strict certificate
// verification, which is the default in recent Python versions.
const pythonClientScript = `
import datetime, json, os, ssl, urllib.request
def read(name):
    with open(os.environ["KUBEFLOW_TRAINER_SERVER_" + name]) as file:
        return file.read().strip()
trust = ssl.create_default_context(cafile=os.environ["KUBEFLOW_TRAINER_SERVER_CA_CERT"])
trust.verify_flags |= ssl.VERIFY_X509_STRICT
status = {"lastUpdatedTime": datetime.datetime.now(datetime.timezone.utc).isoformat(), "progressPercentage": 61}
request = urllib.request.Request(os.environ["KUBEFLOW_TRAINER_SERVER_URL"], method="POST",
    data=json.dumps({"trainerStatus": status}).encode(),
    headers={"Authorization": "Bearer " + read("TOKEN"), "Content-Type": "application/json"})
with urllib.request.urlopen(request, timeout=60, context=trust) as response:
    print(response.status)
`

func TestPythonClient(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("python3 is not installed")
	}
	namespace, pods := startJobs(t, "bert")
	if out := runAsPod(t, &pods["bert"][0], "python3", "-c", pythonClientScript); strings.TrimSpace(out) != "200" {
		t.Errorf("got response %s, want 200", out)
	}
	waitForProgress(t, namespace, "bert", "61")
}
