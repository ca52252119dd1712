package webhook

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	autoscalingv1 "k8s.io/api/autoscaling/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/util/keyutil"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/webhook"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// clientCertificateFile holds the self-signed certificate that the API server presents if a webhook asks for one.
var clientCertificateFile string

// writeAdmissionConfig writes the API server's client certificate to dir, and returns the path of the admission
// configuration that refers to it.
func writeAdmissionConfig(dir string) (string, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	template := &x509.Certificate{NotAfter: time.Now().Add(24 * time.Hour), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	template.Subject.CommonName = "kube-apiserver"
	der, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	keyPEM, keyErr := keyutil.MarshalPrivateKeyToPEM(key)
	write := func(name, text string) error { return os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600) }
	plugin := fmt.Sprintf("{apiVersion: apiserver.config.k8s.io/v1, kind: WebhookAdmissionConfiguration, kubeConfigFile: %q}",
		filepath.Join(dir, "kubeconfig"))
	clientCertificateFile = filepath.Join(dir, "tls.crt")
	return filepath.Join(dir, "admission.yaml"), errors.Join(certErr, keyErr,
		write("tls.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))),
		write("tls.key", string(keyPEM)),
		write("kubeconfig", "apiVersion: v1\nkind: Config\nusers: [{name: '*', user: {client-certificate: tls.crt, client-key: tls.key}}]"),
		write("admission.yaml", "apiVersion: apiserver.config.k8s.io/v1\nkind: AdmissionConfiguration\nplugins:\n"+
			"- {name: ValidatingAdmissionWebhook, configuration: "+plugin+"}\n"+
			"- {name: MutatingAdmissionWebhook, configuration: "+plugin+"}\n"),
	)
}

// restartWebhookServer runs the controller with additional flags until the test ends.
func restartWebhookServer(t *testing.T, flags ...string) {
	t.Helper()
	stopWebhookServer(t)
	t.Cleanup(func() {
		if err := env.StopController(); err != nil {
			t.Error(err)
		}
	})
	if err := errors.Join(env.StartController(t.Context(), flags...), env.WaitForWebhooks(t.Context())); err != nil {
		t.Fatal(err)
	}
}

// postAnonymously sends a review of a TrainJob directly to the validating webhook. old is nil for a create request.
func postAnonymously(namespace, name, subresource string, old, object runtime.Object) (string, error) {
	request := &admissionv1.AdmissionRequest{
		UID:         "1",
		Resource:    metav1.GroupVersionResource(trainer.SchemeGroupVersion.WithResource("trainjobs")),
		SubResource: subresource,
		Namespace:   namespace,
		Name:        name,
		Operation:   admissionv1.Create,
		Object:      runtime.RawExtension{Object: object},
	}
	if old != nil {
		request.Operation, request.OldObject.Object = admissionv1.Update, old
	}
	body, err := json.Marshal(admissionv1.AdmissionReview{
		TypeMeta: metav1.TypeMeta{APIVersion: "admission.k8s.io/v1", Kind: "AdmissionReview"},
		Request:  request,
	})
	if err != nil {
		return "", err
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	response, err := client.Post("https://"+proxy.Address()+webhook.PathValidateTrainJob, "application/json", bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return string(text), err
}

// privateName is the name of a container in the runtime of newPrivateJob.
const privateName = "private-sidecar"

// newPrivateJob creates a TrainingRuntime and a suspended TrainJob, and waits for its snapshot.
func newPrivateJob(t *testing.T) *trainer.TrainJob {
	t.Helper()
	namespace, spec := env.Namespace(t), builders.TorchSpec()
	pod := &spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec
	pod.Containers = append(pod.Containers, corev1.Container{Name: privateName, Image: "sidecar"})
	env.NewRuntime(t, namespace, spec)
	job := env.NewTrainJob(t, namespace, "a", builders.Suspend(true))
	harness.Eventually(t, harness.Timeout, func() string {
		if env.TrainJob(t, namespace, job.Name).Status.RuntimeSnapshot == nil {
			return "the TrainJob has no snapshot"
		}
		return ""
	})
	return job
}

// unknownContainer is a runtime patch whose error lists the runtime's containers.
const unknownContainer = `{"runtimePatches": [{"manager": "me.example/me", "trainingRuntimeSpec": {"template": {"spec": {
  "replicatedJobs": [{"name": "node", "template": {"spec": {"template": {"spec": {"containers": [{"name": "guess"}]}}}}}]}}}}]}`

func withUnknownContainer(t *testing.T, job *trainer.TrainJob) *trainer.TrainJob {
	t.Helper()
	job = job.DeepCopy()
	if err := json.Unmarshal([]byte(unknownContainer), &job.Spec); err != nil {
		t.Fatal(err)
	}
	return job
}

// createWithUnknownContainer returns the API server's error for a new TrainJob with the same runtime as job.
func createWithUnknownContainer(t *testing.T, job *trainer.TrainJob) string {
	t.Helper()
	job = withUnknownContainer(t, job)
	job.ObjectMeta = metav1.ObjectMeta{Namespace: job.Namespace, Name: "new"}
	_, err := env.Trainer.TrainerV1alpha1().TrainJobs(job.Namespace).Create(t.Context(), job, metav1.CreateOptions{})
	return fmt.Sprint(err)
}

// A client without credentials must not learn which TrainJobs exist, or the text of a TrainingRuntime.
func TestAnonymousClient(t *testing.T) {
	job := newPrivateJob(t)

	responses := map[string]string{}
	for _, name := range []string{job.Name, "missing"} {
		guess := &trainer.TrainJob{ObjectMeta: metav1.ObjectMeta{Name: name, UID: "guess"}, Spec: job.Spec}
		guess.SetGroupVersionKind(trainer.SchemeGroupVersion.WithKind(trainer.TrainJobKind))
		scale := &autoscalingv1.Scale{ObjectMeta: guess.ObjectMeta, Spec: autoscalingv1.ScaleSpec{Replicas: 7}}
		created, createErr := postAnonymously(job.Namespace, name, "", nil, withUnknownContainer(t, guess))
		updated, updateErr := postAnonymously(job.Namespace, name, "", guess, withUnknownContainer(t, guess))
		scaled, scaleErr := postAnonymously(job.Namespace, name, "scale", scale, scale)
		all := created + updated + scaled
		err := errors.Join(createErr, updateErr, scaleErr)
		if err != nil || strings.Count(all, `"allowed":false`) != 3 {
			t.Errorf("got error %v, want three denials:\n%s", err, all)
		}
		if strings.Contains(all, privateName) || strings.Count(all, "must be one of the runtime's containers") < 2 {
			t.Errorf("got these responses, want the rule without the runtime's containers:\n%s", all)
		}
		responses[name] = strings.NewReplacer(`"`+name+`\"`, "", `"`+name+`"`, "").Replace(all)
	}
	if responses[job.Name] != responses["missing"] {
		t.Errorf("the responses reveal which TrainJob exists: %q", responses)
	}
}

// Without a client certificate, a request of the API server looks like that of any other client.
func TestTrainingRuntimeWithoutClientCertificate(t *testing.T) {
	t.Parallel()
	job := newPrivateJob(t)
	const want = `Not found: "guess": must be one of the runtime's containers (node, <omitted>); to fix an existing TrainJob`
	if got := createWithUnknownContainer(t, job); !strings.Contains(got, want) {
		t.Errorf("got error %s, want %s", got, want)
	}

	image := builders.TorchSpec().Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Image
	queued := env.NewTrainJob(t, job.Namespace, "queued", builders.Suspend(true), harness.WithQueueName)
	if !trainjob.HasPinnedImage(queued) || *queued.Spec.Trainer.Image != image {
		t.Errorf("got spec.trainer %+v, want the pinned image %s", queued.Spec.Trainer, image)
	}
}

func TestClientCertificate(t *testing.T) {
	restartWebhookServer(t, "--webhook-client-ca-file="+clientCertificateFile)
	job := newPrivateJob(t)
	if got := createWithUnknownContainer(t, job); !strings.Contains(got, privateName) {
		t.Errorf("got error %s, want the runtime's containers", got)
	}
	if response, err := postAnonymously(job.Namespace, job.Name, "", nil, job); err == nil {
		t.Errorf("a client without a certificate got a response: %s", response)
	}
}
