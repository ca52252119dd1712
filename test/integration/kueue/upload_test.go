package kueue

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// The pod of an upload binds a claim, so it must run where training can. The test is not parallel, because others bind all claims.
func TestUploadPodBindsClaim(t *testing.T) {
	dir := t.TempDir()
	noise := make([]byte, 2<<20)
	rand.Read(noise)
	plugin.WriteFile(t, dir, "vocab.bin", string(noise))
	plugin.WriteFile(t, dir, ".trainjobignore", "!vocab.bin")

	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	createGPUOnlyQueue(t, namespace)
	plugin.WriteFile(t, dir, "claim.yaml", fmt.Sprintf(`
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: %s}, provisioner: kubernetes.io/no-provisioner, volumeBindingMode: WaitForFirstConsumer}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: %[1]s},
  spec: {accessModes: [ReadWriteOnce, ReadOnlyMany], storageClassName: %[1]s, capacity: {storage: 1Gi}, hostPath: {path: /data}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: disk},
  spec: {accessModes: [ReadWriteOnce, ReadOnlyMany], storageClassName: %[1]s, resources: {requests: {storage: 1Gi}}}}`, namespace))
	env.Kubectl(t, "-n", namespace, "apply", "-f", filepath.Join(dir, "claim.yaml"))

	user := plugin.NewEditor(t, &env, namespace)
	run := func(gpus string) *plugin.Command {
		return user.Start(t, "run", "--dir", dir, "--runtime", harness.RuntimeName, "--queue", harness.KueueQueue, "--nodes=1", "--gpus", gpus,
			"--workdir=disk", "--", "true")
	}

	beyondQuota := run("3").WaitFor("waits in the Kueue LocalQueue")
	beyondQuota.Interrupt()
	beyondQuota.ExpectExit(130)
	if jobs := env.Kubectl(t, "-n", namespace, "get", "trainjobs", "-o=name"); jobs != "" {
		t.Errorf("got %s after the plugin has given up", jobs)
	}

	pod := waitForHelperPod(t, user, func() *plugin.Command { return run("1") })
	if pod.Spec.NodeSelector[poolLabel] != "gpu" || slices.Contains(cluster.CPUNodes, pod.Spec.NodeName) {
		t.Errorf("got node %s and selector %v, want a node of the queue's flavor", pod.Spec.NodeName, pod.Spec.NodeSelector)
	}
}
