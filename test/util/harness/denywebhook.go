package harness

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	admissionv1 "k8s.io/api/admission/v1"
	admission "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// DenyWebhook simulates a third-party admission webhook that denies create requests. Its responses have a message
// but no code or reason.
type DenyWebhook struct {
	denied atomic.Int64
	remove func(context.Context) error
}

// Deny registers a DenyWebhook for a resource in a namespace. It is removed by Allow or when the test ends.
func (e *Env) Deny(t *testing.T, namespace, group, resource, message string) *DenyWebhook {
	t.Helper()
	d := &DenyWebhook{}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review admissionv1.AdmissionReview
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil || review.Request == nil {
			http.Error(w, "invalid AdmissionReview", http.StatusBadRequest)
			return
		}
		d.denied.Add(1)
		review.Response = &admissionv1.AdmissionResponse{UID: review.Request.UID, Result: &metav1.Status{Message: message}}
		review.Request = nil
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(review) // fails only if the client disconnected
	}))
	t.Cleanup(server.Close)
	configurations := e.Core.AdmissionregistrationV1().ValidatingWebhookConfigurations()
	configuration := &admission.ValidatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: "deny-" + resource + "-in-" + namespace},
		Webhooks: []admission.ValidatingWebhook{{
			Name: "deny.example.com", AdmissionReviewVersions: []string{"v1"}, SideEffects: new(admission.SideEffectClassNone),
			ClientConfig: admission.WebhookClientConfig{
				URL: &server.URL, CABundle: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
			},
			NamespaceSelector: &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: namespace}},
			Rules: []admission.RuleWithOperations{{
				Operations: []admission.OperationType{admission.Create},
				Rule:       admission.Rule{APIGroups: []string{group}, APIVersions: []string{"*"}, Resources: []string{resource}},
			}},
		}},
	}
	if _, err := configurations.Create(t.Context(), configuration, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	d.remove = func(ctx context.Context) error {
		if err := configurations.Delete(ctx, configuration.Name, metav1.DeleteOptions{}); !apierrors.IsNotFound(err) {
			return err
		}
		return nil
	}
	t.Cleanup(func() {
		if err := d.remove(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return d
}

// Denied returns the number of requests that the webhook has denied.
func (d *DenyWebhook) Denied() int { return int(d.denied.Load()) }

// Allow removes the webhook.
func (d *DenyWebhook) Allow(t *testing.T) {
	t.Helper()
	if err := d.remove(t.Context()); err != nil {
		t.Fatal(err)
	}
}
