//go:build linux

package frozen

import (
	"archive/zip"
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/trainjob/controller/pkg/cli/launch"
)

var importExtra = []string{"python", "-c", "import extra"}

// installWith runs an earlier launcher in the directory "a" of a new claim, with a requirements file. An environment
// depends on the machine's Python, so it cannot be recorded. Afterward, the container has today's launcher, and any
// further installation fails.
func installWith(t *testing.T, launcher []byte) container {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("install python3")
	}

	c := container{root: t.TempDir(), settings: launch.Settings{
		Name:         "a",
		Workdir:      &launch.Workdir{Claim: "results", Dir: "a"},
		Requirements: "requirements.txt",
		Image:        "torch",
	}}
	must(t, os.Mkdir(filepath.Join(c.root, "workdir"), 0o755))
	must(t, os.Symlink("workdir", filepath.Join(c.root, "readonly")))

	index, project := t.TempDir(), t.TempDir()
	must(t, os.WriteFile(filepath.Join(index, "extra-1-py3-none-any.whl"), newWheel(t), 0o644))
	must(t, os.WriteFile(filepath.Join(project, "requirements.txt"), []byte("--no-index\n--find-links "+index+"\nextra\n"), 0o644))
	code, err := exec.Command("tar", "-cz", "-C", project, "requirements.txt").Output()
	must(t, err)

	c.upload(t, code)
	must(t, os.WriteFile(filepath.Join(c.root, "archive", "launcher.zip"), launcher, 0o644))
	c.run(t, append(c.settings.Wrapper(), importExtra...), "Successfully installed")

	must(t, os.RemoveAll(index))
	c.upload(t, code)

	return c
}

func newWheel(t *testing.T) []byte {
	var data bytes.Buffer
	wheel := zip.NewWriter(&data)
	for name, content := range map[string]string{
		"extra.py":                   "print('imported')",
		"extra-1.dist-info/METADATA": "Metadata-Version: 2.1\nName: extra\nVersion: 1\n",
		"extra-1.dist-info/WHEEL":    "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
		"extra-1.dist-info/RECORD":   "",
	} {
		file, err := wheel.Create(name)
		must(t, err)
		_, err = io.WriteString(file, content)
		must(t, err)
	}
	must(t, wheel.Close())

	return data.Bytes()
}

func TestFrozenEnvironmentInDirectory(t *testing.T) {
	t.Parallel()

	r := Recording("ca5a0a2f")
	for _, object := range r.Objects(t) {
		if object.GetKind() == "Secret" {
			c := installWith(t, decode[corev1.Secret](t, r, "Secret", object.GetName()).Data["launcher.zip"])
			c.run(t, c.settings.Enter(importExtra, launch.EnterOptions{}), "imported")
			c.run(t, append(c.settings.Wrapper(), importExtra...), "imported")

			return
		}
	}
	t.Fatal("the recording has no Secret")
}

func TestFrozenSharedEnvironment(t *testing.T) {
	t.Parallel()

	launcher, err := os.ReadFile(filepath.Join(testdata(), "shared-environment-launcher.zip"))
	must(t, err)
	c := installWith(t, launcher)
	c.run(t, c.settings.Enter(importExtra, launch.EnterOptions{}), "imported")

	c.settings.Workdir.Dir = "b"
	c.run(t, append(c.settings.Wrapper(), importExtra...), "imported")
}
