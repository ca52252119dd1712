package security

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/trainjob/controller/test/util/harness"
)

// labelStored exempts an object from the webhooks, like one that was stored before they were installed.
const labelStored = "example.com/stored"

// The memory settings of the attacked processes. The controller's Deployment allows more, which would hide a regression.
const (
	memoryLimit = 512 << 20
	goMemLimit  = "460MiB"
)

// limitedProcess is a binary that must stay within memoryLimit.
type limitedProcess struct {
	*harness.Controller
	name, binary, kubeconfig string
	flags                    []string
}

func newLimitedProcess(t *testing.T, name, kubeconfig string, flags ...string) *limitedProcess {
	t.Helper()
	binary, err := harness.BuildBinary(t.Context(), "./cmd/"+name, false) // The race detector multiplies memory usage.
	harness.Must(t, err)
	return &limitedProcess{name: name, binary: binary, kubeconfig: kubeconfig, flags: flags}
}

// victims holds the processes under attack, and another tenant who must be able to start TrainJobs.
type victims struct {
	processes []*limitedProcess
	tenant    *testTenant
	// webhookURL is the base URL of the controller's webhooks.
	webhookURL string
	client     *http.Client
}

func newVictims(t *testing.T) *victims {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("this test requires /proc, which is only available on Linux")
	}
	t.Setenv("KUBE_CACHE_MUTATION_DETECTOR", "false")
	flags := append(setupWebhooks(t), "--leader-elect=false", harness.LeaseNamespaceFlag)
	webAddress, err := harness.FreeAddress()
	harness.Must(t, err)
	exempt := func(webhook string) string {
		return fmt.Sprintf(`{"name":%q,"objectSelector":{"matchExpressions":[{"key":%q,"operator":"DoesNotExist"}]}}`, webhook, labelStored)
	}
	v := (&victims{}).fromAddress(0)
	api := env.Core.AdmissionregistrationV1()
	mutating, err := api.MutatingWebhookConfigurations().Get(t.Context(), harness.WebhookName, metav1.GetOptions{})
	harness.Must(t, err)
	for _, webhook := range mutating.Webhooks {
		v.webhookURL = regexp.MustCompile(`^https://[^/]+`).FindString(*webhook.ClientConfig.URL)
		_, err = api.MutatingWebhookConfigurations().Patch(t.Context(), harness.WebhookName, types.StrategicMergePatchType,
			[]byte(`{"webhooks":[`+exempt(webhook.Name)+`]}`), metav1.PatchOptions{})
		harness.Must(t, err)
	}
	validating, err := api.ValidatingWebhookConfigurations().Get(t.Context(), harness.WebhookName, metav1.GetOptions{})
	harness.Must(t, err)
	for _, webhook := range validating.Webhooks {
		_, err = api.ValidatingWebhookConfigurations().Patch(t.Context(), harness.WebhookName, types.StrategicMergePatchType,
			[]byte(`{"webhooks":[`+exempt(webhook.Name)+`]}`), metav1.PatchOptions{})
		harness.Must(t, err)
	}
	v.processes = []*limitedProcess{
		newLimitedProcess(t, "trainjob-controller", env.ControllerKubeconfig(), flags...),
		newLimitedProcess(t, "trainjob-history", env.Cluster.Kubeconfig(),
			"--database="+filepath.Join(t.TempDir(), "history.db"), "--web-bind-address="+webAddress),
	}
	t.Cleanup(func() {
		defer harness.ExpectNoCrashes(t, env.LogFile())
		v.kill()
	})
	v.restart(t)
	v.tenant = newTestTenant(t)
	return v
}

func (v *victims) kill() {
	for _, p := range v.processes {
		if p.Controller != nil {
			_ = p.Kill()
		}
	}
}

// restart replaces the processes, which resets their peak memory usage, and waits until they are ready.
func (v *victims) restart(t *testing.T) {
	t.Helper()
	v.kill()
	for _, p := range v.processes {
		t.Setenv("GOMEMLIMIT", goMemLimit)
		var err error
		p.Controller, err = harness.LaunchController(p.binary, p.kubeconfig, env.LogFile(), p.flags...)
		harness.Must(t, err)
	}
	for _, p := range v.processes {
		harness.Must(t, p.WaitForReady(t.Context()))
	}
	harness.Must(t, env.WaitForWebhooks(t.Context()))
}

// expectUnharmed checks that the other tenant can start a TrainJob, and that no process has exceeded its memory limit.
func (v *victims) expectUnharmed(t *testing.T, when string) {
	t.Helper()
	defer v.expectWithinLimits(t, when) // Report the memory usage even if the TrainJob does not start.
	v.tenant.start(t)
	// The peak is reached only when the workers process the attacker's objects. Do not wait for empty work queues, because
	// the controller keeps retrying a JobSet that the API server rejects.
	queued := v.processes[0].MetricSums(t)("workqueue_adds_total")
	harness.Eventually(t, waitTimeout, func() string {
		if pending := queued - v.processes[0].MetricSums(t)("workqueue_work_duration_seconds_count"); pending > 0 {
			return fmt.Sprintf("the controller has %.0f unfinished syncs", pending)
		}
		return ""
	})
}

func (v *victims) expectWithinLimits(t *testing.T, when string) {
	t.Helper()
	summary := when + ": peak RSS"
	for _, p := range v.processes {
		peak := p.PeakMemory(t) // This fails if the process has exited.
		summary += fmt.Sprintf(", %s %d MiB", p.name, peak>>20)
		if peak > memoryLimit {
			t.Errorf("%s: %s used %d MiB, which exceeds its limit of %d MiB", when, p.name, peak>>20, memoryLimit>>20)
		}
	}
	t.Log(summary)
}

// expectUnharmedAcrossRestart calls expectUnharmed now, and after a restart, when the processes read all objects at once.
func (v *victims) expectUnharmedAcrossRestart(t *testing.T) {
	t.Helper()
	v.expectUnharmed(t, "while running")
	v.restart(t)
	v.expectUnharmed(t, "after a restart")
}

// fromAddress returns a copy of v whose reviews come from the i-th loopback address, because the webhook limits each address.
func (v *victims) fromAddress(i int) *victims {
	copied := *v
	copied.client = &http.Client{Transport: &http.Transport{
		DialContext:       (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(2+i))}}).DialContext,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
		DisableKeepAlives: true,
	}}
	return &copied
}

// review sends a request to create object directly to a webhook, and returns the response body.
func (v *victims) review(t *testing.T, url string, resource schema.GroupVersionResource, namespace string, object []byte) string {
	t.Helper()
	body := toJSON(map[string]any{"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": map[string]any{
		"uid": "a", "operation": "CREATE", "namespace": namespace, "object": json.RawMessage(object),
		"resource": metav1.GroupVersionResource(resource),
	}})
	response, err := v.client.Post(v.webhookURL+url, "application/json", bytes.NewReader(body))
	if err != nil {
		return err.Error() // The server closes the connection if it does not read the whole request.
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return string(text)
}

// newAttackerNamespace returns a namespace that is emptied when the test ends.
// The objects are removed from etcd, because they can have finalizers.
func newAttackerNamespace(t *testing.T) string {
	t.Helper()
	namespace := env.CreateNamespace(t)
	t.Cleanup(func() {
		for _, resource := range []schema.GroupVersionResource{trainJobs, runtimes, jobSets, configMaps, events} {
			prefix := etcdPrefix(resource, namespace)
			callEtcd(t, "deleterange", map[string][]byte{"key": []byte(prefix), "range_end": []byte(prefix + "\xff\xff")})
		}
	})
	return namespace
}

// etcdPrefix returns the prefix of the etcd keys for a resource. namespace is "" if it is cluster-scoped.
func etcdPrefix(resource schema.GroupVersionResource, namespace string) string {
	group := resource.Group
	if !strings.Contains(group, ".") { // Built-in resources are stored without their group.
		group = ""
	}
	return path.Join("/registry", group, resource.Resource, namespace) + "/"
}

func callEtcd(t *testing.T, method string, request map[string][]byte) {
	t.Helper()
	response, err := http.Post(env.Cluster.EtcdURL()+"/v3/kv/"+method, "application/json", bytes.NewReader(toJSON(request)))
	harness.Must(t, err)
	defer response.Body.Close()
	if text, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
		t.Fatalf("etcd %s failed: %s", method, text)
	}
}
