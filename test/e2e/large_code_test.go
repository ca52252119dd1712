//go:build linux

package e2e

import (
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/client-go/tools/clientcmd"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/nodes"
	"github.com/trainjob/controller/test/util/plugin"
)

// TestPluginLargeCode runs clones that do not fit a Secret.
func TestPluginLargeCode(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)

	for name, test := range map[string]func(*testing.T){
		"Sweep":            testLargeSweep,
		"Connection":       testLargeConnection,
		"FullClaim":        testLargeFullClaim,
		"Quota":            testLargeQuota,
		"ReadWriteOnce":    func(t *testing.T) { testLargeExclusiveClaim(t, corev1.ReadWriteOnce) },
		"ReadWriteOncePod": func(t *testing.T) { testLargeExclusiveClaim(t, corev1.ReadWriteOncePod) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

// largeProject is a clone with a submodule, a link, an executable and 16 MiB of tracked data.
type largeProject struct {
	*project
	// claim is the host's directory of the claim "results".
	claim string
}

func newLargeProject(t *testing.T, changes ...func(*scenario, *trainer.TrainingRuntimeSpec)) *largeProject {
	p, claim := newWorkdirProject(t, changes...)
	dir := t.TempDir()
	plugin.WriteFile(t, dir, "origin/check.sh", "#!/bin/sh\nset -e\ntest -L link\necho \"got $(cat link) and $(cat lib/version)\"\n")
	p.source = filepath.Join(dir, "clone")

	git := exec.Command("sh", "-ec", `commit() { git add .; git -c user.name=a -c user.email=a@example.com commit -qm a; }
		export GIT_ALLOW_PROTOCOL=file
		mkdir lib; cd lib; git init -q; echo submodule > version; commit
		cd ../origin; git init -q; git submodule -q add ../lib; chmod +x check.sh; echo first > version; ln -s version link
		head -c 16M /dev/urandom > vocab.bin; commit
		git clone -q --recursive . ../clone`)
	git.Dir = dir
	if out, err := git.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	return &largeProject{project: p, claim: claim}
}

// start runs check.sh in one pod, as a TrainJob with the given name.
func (p *largeProject) start(name string, flags ...string) *plugin.Command {
	p.job = name
	return p.run(slices.Concat([]string{"--nodes=1", "--workdir=results"}, flags, []string{"--", "./check.sh"})...)
}

// archives returns the paths of the files that uploads have written.
func (p *largeProject) archives() []string {
	files, err := filepath.Glob(filepath.Join(p.claim, ".trainjob/archives", p.namespace, "*/*"))
	harness.Must(p.t, err)

	return files
}

func (p *largeProject) expectNothingLeft() {
	p.t.Helper()
	p.expectNoHelperPods()
	if files, jobs := p.archives(), env.Kubectl(p.t, "-n", p.namespace, "get", "trainjobs", "-o=name"); len(files) > 0 || jobs != "" {
		p.t.Errorf("got the files %q and the TrainJobs %q, want none", files, jobs)
	}
}

func expectNoPodStarted(t *testing.T, command *plugin.Command) {
	t.Helper()
	if strings.Contains(command.Output(), "Starting pod") {
		t.Errorf("the command has started a helper pod:\n%s", command.Transcript())
	}
}

func testLargeSweep(t *testing.T) {
	p := newLargeProject(t)
	const first = "got first and submodule"
	t.Log(p.start("a", "--nodes=2").ExpectExit(0, "Starting pod", "Uploaded ", first).Transcript())
	p.expectNoHelperPods()
	expectNoPodStarted(t, p.start("b").ExpectExit(0, "Reused the upload", first))
	expectNoPodStarted(t, p.user.Start(t, "rerun", "a").ExpectExit(0))
	p.user.Start(t, "logs", "-f", "a-2").ExpectExit(0, first)

	archive := p.archives()[0]
	digest := p.getJob().Annotations["trainer.kubeflow.org/code-digest"]
	if want := strings.TrimPrefix(digest, "sha256:") + ".tar.gz"; filepath.Base(archive) != want {
		t.Errorf("got the archive %s, want %s", archive, want)
	}

	t.Log("An old archive stays while a TrainJob names it.")
	unused := filepath.Join(filepath.Dir(archive), strings.Repeat("0", 64)+".tar.gz")
	harness.Must(t, os.WriteFile(unused, nil, 0o644))
	for _, file := range []string{archive, unused} {
		harness.Must(t, os.Chtimes(file, time.Time{}, time.Now().AddDate(0, 0, -31)))
	}
	p.write("version", "second")
	p.start("edited").ExpectExit(0, "Uploaded ", "got second")
	files := p.archives()
	if len(files) != 2 || !slices.Contains(files, archive) || slices.Contains(files, unused) {
		t.Fatalf("got the files %q, want %s and the new archive", files, archive)
	}

	t.Log("The new archive is replaced with the old one.")
	harness.Must(t, os.Rename(archive, files[1-slices.Index(files, archive)]))
	t.Log(p.start("replaced").ExpectExit(1, "has been changed", "repeat kubectl trainjob run").Transcript())
	p.start("repeated").ExpectExit(0, "Uploaded ", "got second")
}

func testLargeConnection(t *testing.T) {
	p := newLargeProject(t)
	var midway atomic.Pointer[func(client net.Conn)]
	p.user.Kubeconfig = interceptUpload(t, p.user.Kubeconfig, func(client net.Conn) {
		if act := midway.Swap(nil); act != nil {
			(*act)(client)
		}
	})

	stalled, resume := make(chan struct{}), make(chan struct{})
	midway.Store(new(func(net.Conn) { close(stalled); <-resume }))
	command := p.start("interrupted")
	select {
	case <-stalled:
	case <-time.After(defaultTimeout):
		t.Fatalf("the upload has not started:\n%s", command.Output())
	}
	if len(p.archives()) != 1 {
		t.Errorf("got the files %q during the upload, want one", p.archives())
	}
	command.Interrupt()
	command.ExpectExit(130)
	close(resume)
	p.expectNothingLeft()

	midway.Store(new(func(client net.Conn) { client.Close() }))
	t.Log(p.start("broken").ExpectExit(0, "trying again", "got first").Transcript())
	if files := p.archives(); len(files) != 1 {
		t.Errorf("got the files %q, want only the archive", files)
	}
}

// interceptUpload returns a kubeconfig for a TCP proxy, which calls midway when a client has sent 2 MiB.
func interceptUpload(t *testing.T, kubeconfig string, midway func(client net.Conn)) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	harness.Must(t, err)
	t.Cleanup(func() { listener.Close() })

	config, err := clientcmd.LoadFromFile(kubeconfig)
	harness.Must(t, err)
	cluster := config.Clusters[config.Contexts[config.CurrentContext].Cluster]
	server, err := url.Parse(cluster.Server)
	harness.Must(t, err)
	cluster.Server = "https://" + listener.Addr().String()
	cluster.TLSServerName = server.Hostname()

	forward := func(client net.Conn) {
		defer client.Close()
		api, err := net.Dial("tcp", server.Host)
		if err != nil {
			return
		}
		defer api.Close()

		go io.Copy(client, api)
		if _, err := io.CopyN(api, client, 2<<20); err == nil {
			midway(client)
			io.Copy(api, client)
		}
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go forward(client)
		}
	}()

	file := filepath.Join(t.TempDir(), "kubeconfig")
	harness.Must(t, clientcmd.WriteToFile(*config, file))

	return file
}

func testLargeFullClaim(t *testing.T) {
	p := newLargeProject(t)
	harness.Must(t, testCluster.LimitDirectory(p.claim, "4m"))

	t.Log(p.start("full").ExpectExit(1, `claim "results"`, "No space left on device").Transcript())
	p.expectNoHelperPods()
	if jobs := env.Kubectl(t, "-n", p.namespace, "get", "trainjobs", "-o=name"); jobs != "" {
		t.Errorf("got %s, want no TrainJob", jobs)
	}
}

func testLargeQuota(t *testing.T) {
	p := newLargeProject(t)
	env.NewQuota(t, p.namespace, "few", "pods=0")

	command := p.start("gives-up").WaitFor("exceeded quota: few")
	command.Interrupt()
	command.ExpectExit(130)
	p.expectNothingLeft()

	command = p.start("waits").WaitFor("exceeded quota: few")
	env.Kubectl(t, "-n", p.namespace, "delete", "quota", "few")
	t.Log(command.ExpectExit(0, "got first").Transcript())
}

// testLargeExclusiveClaim has a claim that is bound to the node of its first pod, and a device that only the last node has.
func testLargeExclusiveClaim(t *testing.T, mode corev1.PersistentVolumeAccessMode) {
	device, node := "example.com/"+strings.ToLower(string(mode)), nodes.Names[len(nodes.Names)-1]
	env.Kubectl(t, "patch", "node", node, "--subresource=status", "--type=merge", "-p", fmt.Sprintf(`{"status": {"capacity": {%q: "2"}}}`, device))
	p := newLargeProject(t, func(_ *scenario, spec *trainer.TrainingRuntimeSpec) {
		pod := firstPod(spec)
		pod.Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceName(device): resource.MustParse("1")}

		// Without its request for the device, a pod would go to the other node.
		other := corev1.NodeSelectorRequirement{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpNotIn, Values: []string{node}}
		pod.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{PreferredDuringSchedulingIgnoredDuringExecution: []corev1.PreferredSchedulingTerm{
			{Weight: 100, Preference: corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{other}}},
		}}}
	})
	p.createZonalClaim("disk", mode)
	p.claim = filepath.Join(p.dir(), node)

	p.job = "first"
	first := p.run("--nodes=1", "--workdir=disk:first", "--", "./check.sh; until test -e ../done; do sleep 0.1; done").WaitFor("is not bound yet", "got first")
	t.Log(first.Transcript())

	p.write("version", "second")
	t.Log(p.start("second", "--workdir=disk", "--detach").ExpectExit(0, "Uploading through pod first-node-0-0", "Uploaded ").Transcript())

	plugin.WriteFile(t, p.claim, "done", "")
	first.ExpectExit(0)
	p.user.Start(t, "logs", "-f", "second").ExpectExit(0, "got second")
	if restarts := env.TrainJob(t, p.namespace, "first").Status.LastFailure; restarts != nil {
		t.Errorf("the upload has disturbed the first run: %+v", restarts)
	}
}

// createZonalClaim creates an unbound claim, for which each node has a volume in the directory of its name.
func (p *project) createZonalClaim(name string, mode corev1.PersistentVolumeAccessMode) {
	class := strings.ToLower(rand.Text())
	manifest := fmt.Sprintf(`
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: c%s}, provisioner: kubernetes.io/no-provisioner, volumeBindingMode: WaitForFirstConsumer}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: %s},
  spec: {accessModes: [%s], storageClassName: c%[1]s, resources: {requests: {storage: 1Gi}}}}`, class, name, mode)

	for _, node := range nodes.Names {
		dir := filepath.Join(p.dir(), node)
		harness.Must(p.t, os.Mkdir(dir, 0o755))
		manifest += fmt.Sprintf(`
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: %s-%s},
  spec: {accessModes: [%s], storageClassName: c%[2]s, capacity: {storage: 1Gi}, hostPath: {path: %[4]q},
    nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%[1]s]}]}]}}}}`,
			node, class, mode, dir)
	}

	dir := p.t.TempDir()
	plugin.WriteFile(p.t, dir, "claim.yaml", manifest)
	env.Kubectl(p.t, "-n", p.namespace, "apply", "-f", filepath.Join(dir, "claim.yaml"))
}
