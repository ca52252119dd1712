package stack

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// Earlier plugins recorded the digest of the compressed archive, which depends on their Go release.
func TestPluginRunBesideEarlierPlugin(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	harness.Must(t, testbed.CreateHostClaim(t.Context(), &env, p.Namespace, "shared", t.TempDir()))
	p.run(t, "--workdir=shared:dir --name=earlier --detach train.py").ExpectExit(0)

	secrets := env.Core.CoreV1().Secrets(p.Namespace)
	list, err := secrets.List(t.Context(), metav1.ListOptions{FieldSelector: "type=trainer.kubeflow.org/code"})
	harness.Must(t, err)
	secret := &list.Items[0]
	recordDigest := func() {
		env.Kubectl(t, "-n", p.Namespace, "annotate", "trainjob", "earlier", "--overwrite",
			fmt.Sprintf("trainer.kubeflow.org/code-digest=sha256:%x", sha256.Sum256(secret.Data[launch.ArchiveFile])))
	}
	const run, accepted = "--workdir=shared:dir --name=later --dry-run=server train.py", "is also in use by earlier, with the same code"

	t.Log("With the same compression, the digest is enough, as it must be for code in a registry.")
	recordDigest()
	harness.Must(t, secrets.Delete(t.Context(), secret.Name, metav1.DeleteOptions{}))
	p.run(t, run).ExpectExit(0, accepted)

	t.Log("With another compression, the files in the Secret are compared.")
	secret.Data[launch.ArchiveFile] = recompress(t, secret.Data[launch.ArchiveFile])
	recordDigest()
	p.run(t, run).ExpectExit(1, "with other code")

	secret.ResourceVersion = ""
	_, err = secrets.Create(t.Context(), secret, metav1.CreateOptions{})
	harness.Must(t, err)
	p.run(t, "--workdir=shared:dir --name=later --detach train.py").ExpectExit(0, accepted)
	p.Start(t, "rerun", "earlier").ExpectExit(0, "is also in use by earlier, later, with the same code")

	plugin.WriteFile(t, p.dir, "train.py", "print(2)")
	p.run(t, "--workdir=shared:dir --name=edited --detach train.py").ExpectExit(1, "with other code", "trainjob earlier earlier-2 later ")
}

// recompress returns an archive with the same files and different bytes.
func recompress(t *testing.T, code []byte) []byte {
	t.Helper()
	files, err := gzip.NewReader(bytes.NewReader(code))
	harness.Must(t, err)

	var result bytes.Buffer
	compressor, err := gzip.NewWriterLevel(&result, gzip.NoCompression)
	harness.Must(t, err)
	_, err = io.Copy(compressor, files)
	harness.Must(t, err)
	harness.Must(t, compressor.Close())

	return result.Bytes()
}
