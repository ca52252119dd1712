//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// TestRestartKeeps checks what outlasts a restart.
func TestRestartKeeps(t *testing.T) {
	skipIfRecoveryTestsDisabled(t)

	t.Run("ClaimsStepsAndLogs", testRestartKeepsWork)
	t.Run("PodsIfInPlace", testRestartInPlace)
}

func testRestartKeepsWork(t *testing.T) {
	t.Parallel()
	const attempt = `os.environ["TRAINJOB_ATTEMPT"]`
	r := newEndlessTraining(t, "torch-distributed", 2, attempt+` == "3"`)
	plugin := r.pluginForEditor()

	runtime, err := env.Trainer.TrainerV1alpha1().TrainingRuntimes(r.namespace).Get(t.Context(), harness.RuntimeName, metav1.GetOptions{})
	harness.Must(t, err)
	testbed.AddInitializer(&runtime.Spec, "echo downloaded >> /dataset/log")
	dataset := r.addClaimTemplate(&runtime.Spec, "dataset", jobset.RetentionPolicyDelete)
	r.addClaimTemplate(&runtime.Spec, "output", jobset.RetentionPolicyRetain)
	env.NewNamedRuntime(t, r.namespace, "with-initializer", runtime.Spec)

	r.replaceInScript(initGroup, initGroup+`; open("/dataset/log").close()`)
	r.addFault(1, fmt.Sprintf("if %s == \"1\": %s\n            if %[1]s == \"2\": print(\"evict me\")", attempt, raiseKeyError))
	r.create(builders.Runtime(trainer.TrainingRuntimeKind, "with-initializer"))
	r.waitForInjection()
	claims := r.claimUIDs()

	r.waitForLine("evict me")
	r.evict(*r.pod(1))
	r.expectComplete(2)
	r.checkRestarts(2)
	r.checkResumed()

	if log, err := os.ReadFile(filepath.Join(dataset, "log")); string(log) != "downloaded\n" {
		t.Errorf("got the initializer's log %q and error %v, want one download", log, err)
	}
	if got := r.claimUIDs(); len(got) != 2 || !slices.Equal(got, claims) {
		t.Errorf("got claims %v, want the two of the first attempt, %v", got, claims)
	}
	for _, number := range []string{"1", "2"} {
		expectMatches(t, plugin("logs", r.job, "--attempt", number, "--index", "0"), r.job+"-node-0-0-", `epoch \d+/\d+ loss`)
	}
	expectMatches(t, plugin("logs", r.job, "--attempt", "1"), r.job+"-node-0-1-", "KeyError")

	env.Kubectl(t, "-n", r.namespace, "delete", "trainjob", r.job)
	harness.Eventually(t, defaultTimeout, func() string {
		if got := r.claimUIDs(); !slices.Equal(got, claims[1:]) {
			return fmt.Sprintf("got claims %v, want only the retained one, %v", got, claims[1:])
		}
		return ""
	})
}

// addClaimTemplate mounts a claim from volumeClaimPolicies at /name in all pods. It provides a volume for the claim, and returns
// the volume's directory on the host.
func (s *scenario) addClaimTemplate(spec *trainer.TrainingRuntimeSpec, name string, retention jobset.RetentionPolicyType) string {
	s.t.Helper()
	claim := corev1.PersistentVolumeClaimSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany},
		Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}},
	}

	template := &spec.Template.Spec
	template.VolumeClaimPolicies = append(template.VolumeClaimPolicies, jobset.VolumeClaimPolicy{
		Templates:       []corev1.PersistentVolumeClaim{{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: claim}},
		RetentionPolicy: &jobset.VolumeRetentionPolicy{WhenDeleted: &retention},
	})
	for i := range template.ReplicatedJobs {
		container := &template.ReplicatedJobs[i].Template.Spec.Template.Spec.Containers[0]
		container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: "/" + name})
	}

	return s.provideVolume(name, claim)
}

// provideVolume creates a volume for the claim of a template in volumeClaimPolicies, and returns its directory on the host.
func (s *scenario) provideVolume(template string, claim corev1.PersistentVolumeClaimSpec) string {
	s.t.Helper()
	dir := filepath.Join(s.dir(), template)
	harness.Must(s.t, os.Mkdir(dir, 0o777))

	_, err := env.Core.CoreV1().PersistentVolumes().Create(s.t.Context(), &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: s.namespace + "-" + template},
		Spec: corev1.PersistentVolumeSpec{
			AccessModes:            claim.AccessModes,
			Capacity:               claim.Resources.Requests,
			ClaimRef:               &corev1.ObjectReference{Namespace: s.namespace, Name: template + "-" + s.job},
			PersistentVolumeSource: corev1.PersistentVolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: dir}},
		},
	}, metav1.CreateOptions{})
	harness.Must(s.t, err)

	return dir
}

// claimUIDs returns the UIDs of the namespace's claims, in the order of their names.
func (s *scenario) claimUIDs() []types.UID {
	s.t.Helper()
	claims, err := env.Core.CoreV1().PersistentVolumeClaims(s.namespace).List(s.t.Context(), metav1.ListOptions{})
	harness.Must(s.t, err)

	var uids []types.UID
	for _, claim := range claims.Items {
		uids = append(uids, claim.UID)
	}
	return uids
}

// testRestartInPlace uses the runtime that the recovery guide offers to clusters without a queue.
func testRestartInPlace(t *testing.T) {
	t.Parallel()
	documented := testbed.ExampleRuntime("torch-in-place")

	r := newHookScenario(t, 2, func(spec *trainer.TrainingRuntimeSpec) { _, *spec = testbed.ExampleWithSpec("torch", documented) })
	r.submitWithFault(1, "if not state[0]: "+raiseKeyError)
	pods := r.uids()

	r.waitForState(trainer.TrainJobComplete, trainingTimeout)
	// The collected logs end with a pod's first container.
	expectMatches(t, env.Kubectl(t, "-n", r.namespace, "logs", r.pod(0).Name), "2 processes start at epoch 4", "epoch 13/")
	if got := r.uids(); !slices.Equal(got, pods) {
		t.Errorf("got pods %v, want the original pods %v", got, pods)
	}
	if f := r.getJob().Status.LastFailure; f == nil || !strings.Contains(f.Message, "KeyError: 'label' at "+r.lineOf(raiseKeyError)) {
		t.Errorf("got the last failure %+v, want the exception from the hook", f)
	}
}
