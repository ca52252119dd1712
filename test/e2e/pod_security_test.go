//go:build linux

package e2e

import (
	"archive/zip"
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// TestRestrictedRuntimes runs the output of the restricted kustomize component. The chart's tests show that Helm's is equal.
func TestRestrictedRuntimes(t *testing.T) {
	skipIfShort(t)

	for name, test := range map[string]func(*scenario, map[string]trainer.TrainingRuntimeSpec){
		"Admission": testRestrictedAdmission,
		"Torch":     testRestrictedTorch,
		"MPI":       testRestrictedMPI,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &scenario{t: t, namespace: env.Namespace(t), job: "job"}
			t.Cleanup(s.dumpOnFailure)
			test(s, restrictedRuntimes(t))
		})
	}
}

// restrictedRuntimes returns the bundled runtimes by name, with the restricted component applied.
func restrictedRuntimes(t *testing.T) map[string]trainer.TrainingRuntimeSpec {
	dir := t.TempDir()
	base, err := filepath.Rel(dir, harness.ArtifactPath("runtimes"))
	harness.Must(t, err)
	plugin.WriteFile(t, dir, "kustomization.yaml", fmt.Sprintf("resources: [%[1]s]\ncomponents: [%[1]s/components/restricted]", base))

	specs := map[string]trainer.TrainingRuntimeSpec{}
	for document := range strings.SplitSeq(env.Kubectl(t, "kustomize", dir), "\n---\n") {
		var runtime trainer.ClusterTrainingRuntime
		harness.Must(t, yaml.UnmarshalStrict([]byte(document), &runtime))
		specs[runtime.Name] = runtime.Spec
	}

	return specs
}

// enforceRestricted enforces the restricted Pod Security Standard, and replaces the test's hostPath volumes with claims.
func (s *scenario) enforceRestricted(spec *trainer.TrainingRuntimeSpec) {
	env.Kubectl(s.t, "label", "namespace", s.namespace, "pod-security.kubernetes.io/enforce=restricted")

	for _, rjob := range spec.Template.Spec.ReplicatedJobs {
		volumes := rjob.Template.Spec.Template.Spec.Volumes
		for i, volume := range volumes {
			if volume.HostPath != nil {
				claim := rjob.Name + "-" + volume.Name
				s.createHostClaim(claim, volume.HostPath.Path)
				volumes[i].HostPath = nil
				volumes[i].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}
			}
		}
	}
}

// createRestrictedRuntime creates a runtime in a restricted namespace, with a shared directory that any user can write to.
func (s *scenario) createRestrictedRuntime(spec trainer.TrainingRuntimeSpec) {
	s.mountShared(&spec)
	s.shareWithAllUsers()
	s.enforceRestricted(&spec)
	env.NewRuntime(s.t, s.namespace, spec)
}

// testRestrictedAdmission checks the pod templates of all runtimes, including those whose frameworks are not installed.
func testRestrictedAdmission(s *scenario, runtimes map[string]trainer.TrainingRuntimeSpec) {
	s.createRestrictedRuntime(torchRuntime())
	env.NewTrainJob(s.t, s.namespace, s.job)
	env.WaitForState(s.t, s.namespace, s.job, trainer.TrainJobPending, "CreationFailed", defaultTimeout)

	delete(runtimes, preflightRuntime) // The controller completes its init container. See testRestrictedTorch.
	for name, spec := range runtimes {
		for _, rjob := range spec.Template.Spec.ReplicatedJobs {
			pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "pod"}, Spec: rjob.Template.Spec.Template.Spec}
			pod.Spec.Containers[0].VolumeMounts = nil // JobSet adds some of the volumes.

			_, err := env.Core.CoreV1().Pods(s.namespace).Create(s.t.Context(), pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
			if wantAdmitted := name != "flux-distributed"; wantAdmitted != (err == nil) {
				s.t.Errorf("%s/%s: got error %v, want admitted to be %t", name, rjob.Name, err, wantAdmitted)
			}
		}
	}
}

// testRestrictedTorch installs a package and writes the script to the working directory, as the Kubeflow SDK does.
func testRestrictedTorch(s *scenario, runtimes map[string]trainer.TrainingRuntimeSpec) {
	skipWithoutFrameworks(s.t)
	job, spec := testbed.ExampleWithSpec("torch", runtimes[preflightRuntime])

	// The testbed mounts PyTorch at its path on the host, which can be under /root. Only root can enter that directory of the image.
	pod := firstPod(&spec)
	pod.Volumes = append(pod.Volumes, corev1.Volume{Name: "root", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}})
	pod.Containers[0].VolumeMounts = append(pod.Containers[0].VolumeMounts, corev1.VolumeMount{Name: "root", MountPath: "/root"})
	s.createRestrictedRuntime(spec)

	wheel := buildWheel(s.t, "import getpass, os; print('imported by', getpass.getuser(), os.getuid())")
	harness.Must(s.t, os.WriteFile(filepath.Join(s.dir(), wheelName), []byte(wheel), 0o644))
	script := &job.Spec.Trainer.Command[2]
	*script = "pip install --no-index /shared/" + wheelName + "\npython -c 'import extra'\n" +
		strings.ReplaceAll(*script, "/tmp/train.py", "train.py")

	tr := followTraining(s, job.Spec.Trainer)
	tr.submit().expectComplete(4)
	tr.waitForLine("imported by trainer 1000")
	tr.waitForPreflight(report.Pass, report.ReasonPassed)
	tr.checkRestarts(0)
	expectPodsOnBothNodes(s)
}

func testRestrictedMPI(s *scenario, runtimes map[string]trainer.TrainingRuntimeSpec) {
	s.createRestrictedRuntime(withDebianImage(runtimes["deepspeed-distributed"]))

	env.NewTrainJob(s.t, s.namespace, s.job, builders.Trainer(trainer.Trainer{
		NumNodes:       new(int32(2)),
		NumProcPerNode: new(int32(2)),
		Command:        []string{"mpirun", "python3", "-c", mpiProgram},
	}))
	expectComplete(s)
	if got := strings.Join(s.trainingLog(), "\n"); got != "4 processes on 2 hosts" {
		s.t.Errorf("got training log %q, want 4 processes on 2 hosts", got)
	}
}

const wheelName = "extra-1-py3-none-any.whl"

// buildWheel returns a Python package that depends on PyTorch, and whose module "extra" has the given source code.
func buildWheel(t *testing.T, source string) string {
	var wheel bytes.Buffer
	archive := zip.NewWriter(&wheel)
	harness.Must(t, archive.AddFS(fstest.MapFS{
		"extra.py":                   {Data: []byte(source)},
		"extra-1.dist-info/METADATA": {Data: []byte("Metadata-Version: 2.1\nName: extra\nVersion: 1\nRequires-Dist: torch\n")},
		"extra-1.dist-info/WHEEL":    {Data: []byte("Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")},
		"extra-1.dist-info/RECORD":   {},
	}))
	harness.Must(t, archive.Close())

	return wheel.String()
}
