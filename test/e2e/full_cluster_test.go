//go:build linux

package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/plugin"
)

// occupy starts the TrainJob "first", which runs until the claim has the file "done".
func (p *largeProject) occupy(flags ...string) *plugin.Command {
	p.job = "first"
	flags = append(flags, "--nodes=1", "--workdir=results:first", "--", "./check.sh; until test -e ../done; do sleep 0.1; done")

	return p.run(flags...).WaitFor("got first")
}

// expectUploadBeside uploads an edit while first leaves no capacity, and lets both TrainJobs complete.
func (p *largeProject) expectUploadBeside(first *plugin.Command, waitingState trainer.TrainJobState) {
	p.write("version", "second")
	p.t.Log(p.start("second", "--detach").ExpectExit(0, "Uploading through pod first-node-0-0", "Uploaded ").Transcript())
	p.expectNoHelperPods()
	p.waitForState(waitingState, defaultTimeout)

	plugin.WriteFile(p.t, p.claim, "done", "")
	first.ExpectExit(0)
	p.user.Start(p.t, "logs", "-f", "second").ExpectExit(0, "got second")
}

func TestPluginUploadBesideFullQueue(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)
	setUpKueue(t)
	createClusterQueue(t)

	p := newLargeProject(t, func(_ *scenario, spec *trainer.TrainingRuntimeSpec) {
		firstPod(spec).Containers[0].Resources.Requests = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("20m")}
	})
	p.start("uploads").ExpectExit(0) // The queue is too small for a helper pod.
	env.CreateKueueObject(t, "localqueues", p.namespace, `{kind: LocalQueue, metadata: {name: default}, spec: {clusterQueue: `+clusterQueue+`}}`)

	p.expectUploadBeside(p.occupy("--queue=default", "--memory=1Gi"), trainer.TrainJobSuspended)
}

func TestPluginUploadBesideFullQuota(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)
	t.Parallel()

	p := newLargeProject(t)
	first := p.occupy()
	env.NewQuota(t, p.namespace, "few", "pods=1")
	p.expectUploadBeside(first, trainer.TrainJobPending)
}

func TestPluginUploadSparesTraining(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)
	t.Parallel()

	p := newLargeProject(t)
	p.occupy("--memory=130Mi")
	env.NewQuota(t, p.namespace, "few", "pods=1")

	p.write("version", "second")
	waiting := p.start("second").WaitFor("exceeded quota: few", "it has less than 128 MiB to spare below its memory limit of 130Mi")
	waiting.Interrupt()
	t.Log(waiting.ExpectExit(130).Transcript())
}

// TestPluginSharedPackages runs as a user without privileges, on a read-only root file system.
func TestPluginSharedPackages(t *testing.T) {
	skipWithoutFrameworks(t)
	t.Parallel()

	p, _ := newWorkdirProject(t, (*scenario).enforceRestricted)
	dir := t.TempDir()
	plugin.WriteFile(t, dir, "job.yaml", restrictedJob)
	plugin.WriteFile(t, p.dir(), "index/"+wheelName, buildWheel(t, "VERSION = 'shared'"))
	p.write("requirements.txt", "--no-index\n--find-links /shared/index\nextra")

	const printVersion = "import extra; print('version', extra.VERSION)"
	run := func(name string) *plugin.Command {
		p.job = name
		return p.run("-f", filepath.Join(dir, "job.yaml"), "--workdir=results", "--requirements=requirements.txt", "--", "python", "-c", printVersion)
	}
	run("a").ExpectExit(0, "version shared")

	p.user.Start(t, "exec", "a", "--", "python", "-c", printVersion+"; open(extra.__file__, 'w')").
		ExpectExit(1, "version shared", "Read-only file system")

	second := run("b").ExpectExit(0, "Packages: requirements.txt was installed on", "version shared")
	if output := second.Output(); strings.Contains(output, "Successfully installed") || strings.Contains(output, "Waiting for another pod") {
		t.Errorf("the second run has installed the requirements again:\n%s", output)
	}
}
