// Package reports tests progress from end to end: the controller tells pods where to report,
// and training code, played with what its pod is told and nothing else, does. The pods are
// those that Kubernetes makes; the JobSet controller is played.
package reports

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

var env harness.Env

func TestMain(m *testing.M) {
	os.Exit(harness.MainPrepared(m, cluster.WithoutJobSetController(), &env, prepare))
}

func prepare(ctx context.Context) error {
	webhook, err := harness.FreeAddress()
	if err != nil {
		return err
	}
	if err := env.RegisterWebhooks(ctx, webhook); err != nil {
		return err
	}
	if env.Flags, err = flags(webhook); err != nil {
		return err
	}
	if err := env.StartController(ctx); err != nil {
		return err
	}
	return env.AwaitWebhooks(ctx)
}

// flags have a controller serve webhooks at an address, and take reports at another.
func flags(webhook string) ([]string, error) {
	address, err := harness.FreeAddress()
	return append(harness.WebhookFlags(webhook),
		"--progress-server", "--progress-bind-address="+address, "--progress-url=https://"+address, "--progress-interval=1s"), err
}

// account is what the pods run as. This control plane gives them none.
const account = "trainer"

// running makes jobs in a namespace of their own, and returns that and their pods.
func running(t *testing.T, names ...string) (namespace string, pods map[string][]corev1.Pod) {
	t.Helper()
	namespace, pods = env.Namespace(t), map[string][]corev1.Pod{}
	if _, err := env.Core.CoreV1().ServiceAccounts(namespace).Create(t.Context(), &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: account}}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	spec := builders.TorchSpec()
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.ServiceAccountName = account
	env.NewRuntime(t, namespace, spec)
	for _, name := range names {
		js := env.AwaitJobSet(t, env.NewJob(t, namespace, name), false)
		playJobSet(t, js)
		harness.Eventually(t, harness.Soon, func() string {
			if pods[name] = env.PodsOf(t, namespace, name, ""); len(pods[name]) != 2 {
				return fmt.Sprintf("job %s has %d pods, want 2", name, len(pods[name]))
			}
			return ""
		})
	}
	return namespace, pods
}

// playJobSet makes the Job of the training pods as the JobSet controller does.
func playJobSet(t *testing.T, js *jobset.JobSet) {
	t.Helper()
	rjob := js.Spec.ReplicatedJobs[0]
	job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{
		Name: js.Name + "-" + rjob.Name + "-0", OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(js, jobset.GroupVersion.WithKind("JobSet"))},
	}, Spec: rjob.Template.Spec}
	job.Spec.CompletionMode = ptr.To(batchv1.IndexedCompletion)
	job.Spec.Template.Labels = map[string]string{jobset.JobSetNameKey: js.Name, jobset.JobSetUIDKey: string(js.UID), jobset.ReplicatedJobNameKey: rjob.Name}
	job.Spec.Template.Spec.RestartPolicy = corev1.RestartPolicyNever
	if _, err := env.Core.BatchV1().Jobs(js.Namespace).Create(t.Context(), job, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
}

// reporter is training code in a pod.
type reporter struct {
	client     *http.Client
	url, token string
}

// mounted is the folder with the files of a pod that reports.
const mounted = "/var/run/secrets/kubeflow/trainer/"

// podConfig is what a pod is told: the variables of its container, and the files with its token
// and with the authorities, which the kubelet asks for as is done here.
func podConfig(t *testing.T, pod *corev1.Pod) (variables, files map[string]string) {
	t.Helper()
	variables, files = map[string]string{}, map[string]string{}
	for _, variable := range pod.Spec.Containers[0].Env {
		variables[variable.Name] = variable.Value
	}
	at := slices.IndexFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == "kubeflow-trainer-token" })
	if at < 0 {
		t.Fatalf("pod %s has no volume with a token", pod.Name)
	}
	for _, source := range pod.Spec.Volumes[at].Projected.Sources {
		if asked := source.ServiceAccountToken; asked != nil {
			files[mounted+asked.Path] = tokenFor(t, pod, asked.Audience, asked.ExpirationSeconds)
		}
		if asked := source.ConfigMap; asked != nil {
			cm, err := env.Core.CoreV1().ConfigMaps(pod.Namespace).Get(t.Context(), asked.Name, metav1.GetOptions{})
			if err != nil {
				t.Fatal(err)
			}
			for _, item := range asked.Items {
				files[mounted+item.Path] = cm.Data[item.Key]
			}
		}
	}
	return variables, files
}

// reporterIn has nothing but what its pod is told.
func reporterIn(t *testing.T, pod *corev1.Pod) reporter {
	t.Helper()
	variables, files := podConfig(t, pod)
	authorities := x509.NewCertPool()
	if !authorities.AppendCertsFromPEM([]byte(files[variables["KUBEFLOW_TRAINER_SERVER_CA_CERT"]])) {
		t.Fatalf("%s holds no certificate: %v", variables["KUBEFLOW_TRAINER_SERVER_CA_CERT"], files)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: authorities}}
	t.Cleanup(transport.CloseIdleConnections)
	return reporter{
		client: &http.Client{Transport: transport},
		url:    variables["KUBEFLOW_TRAINER_SERVER_URL"], token: files[variables["KUBEFLOW_TRAINER_SERVER_TOKEN"]],
	}
}

// tokenFor asks for a token that is bound to a pod.
func tokenFor(t *testing.T, pod *corev1.Pod, audience string, seconds *int64) string {
	t.Helper()
	answer, err := env.Core.CoreV1().ServiceAccounts(pod.Namespace).CreateToken(t.Context(), pod.Spec.ServiceAccountName, &authenticationv1.TokenRequest{
		Spec: authenticationv1.TokenRequestSpec{
			Audiences: []string{audience}, ExpirationSeconds: seconds,
			BoundObjectRef: &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID},
		},
	}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return answer.Status.Token
}

// reports posts a body as the callback of transformers does, and returns the answer.
func (r reporter) reports(t *testing.T, body string) (int, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, r.url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+r.token)
	request.Header.Set("Content-Type", "application/json")
	response, err := r.client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(answer)
}
