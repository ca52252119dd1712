package gang

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
)

// metricName is the external metric that serveExternalMetric exposes.
const metricName = "waiting-tokens"

var apiServiceGVR = schema.GroupVersionResource{Group: "apiregistration.k8s.io", Version: "v1", Resource: "apiservices"}

// serveExternalMetric registers an external metrics API with one metric, simulating a metrics adapter. The
// test sets the metric through the returned value.
func serveExternalMetric(t *testing.T, ns string) *atomic.Int64 {
	t.Helper()
	const groupVersion = "external.metrics.k8s.io/v1beta1"
	value := &atomic.Int64{}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if !strings.HasSuffix(r.URL.Path, "/"+metricName) {
			fmt.Fprintf(w, `{"kind":"APIResourceList","apiVersion":"v1","groupVersion":%q,`+
				`"resources":[{"name":%q,"namespaced":true,"kind":"ExternalMetricValueList","verbs":["get"]}]}`, groupVersion, metricName)
			return
		}
		fmt.Fprintf(w, `{"kind":"ExternalMetricValueList","apiVersion":%q,"metadata":{},`+
			`"items":[{"metricName":%q,"metricLabels":{},"timestamp":%q,"value":"%d"}]}`,
			groupVersion, metricName, time.Now().UTC().Format(time.RFC3339), value.Load())
	}))
	t.Cleanup(server.Close)
	_, text, err := net.SplitHostPort(server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	_, err = env.Core.CoreV1().Services(ns).Create(t.Context(), &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Name: "metrics"},
		Spec:       corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName, ExternalName: "localhost", Ports: []corev1.ServicePort{{Port: int32(port)}}},
	}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	const name = "v1beta1.external.metrics.k8s.io"
	_, err = env.Dynamic.Resource(apiServiceGVR).Create(t.Context(), &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": map[string]any{"name": name},
		"spec": map[string]any{
			"group": "external.metrics.k8s.io", "version": "v1beta1", "groupPriorityMinimum": int64(100), "versionPriority": int64(100),
			"insecureSkipTLSVerify": true, "service": map[string]any{"namespace": ns, "name": "metrics", "port": int64(port)},
		},
	}}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := env.Dynamic.Resource(apiServiceGVR).Delete(context.Background(), name, metav1.DeleteOptions{}); err != nil {
			t.Error(err)
		}
	})
	return value
}

// A HorizontalPodAutoscaler scales an elastic TrainJob up and down, between minNodes and maxNodes.
func TestHorizontalPodAutoscaler(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(4)...)
	env.NewRuntime(t, ns, elasticRuntime(ns))
	waiting := serveExternalMetric(t, ns)
	waiting.Store(200)
	env.NewTrainJob(t, ns, "a", withNumNodes(2))
	first := waitForNodes(t, ns, "a", 2)
	_, err := env.Core.AutoscalingV2().HorizontalPodAutoscalers(ns).Create(t.Context(), &autoscalingv2.HorizontalPodAutoscaler{
		ObjectMeta: metav1.ObjectMeta{Name: "a"},
		Spec: autoscalingv2.HorizontalPodAutoscalerSpec{
			ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{APIVersion: trainer.SchemeGroupVersion.String(), Kind: trainer.TrainJobKind, Name: "a"},
			MinReplicas:    new(int32(1)), MaxReplicas: 8,
			Metrics: []autoscalingv2.MetricSpec{{Type: autoscalingv2.ExternalMetricSourceType, External: &autoscalingv2.ExternalMetricSource{
				Metric: autoscalingv2.MetricIdentifier{Name: metricName},
				Target: autoscalingv2.MetricTarget{Type: autoscalingv2.AverageValueMetricType, AverageValue: new(resource.MustParse("100"))},
			}}},
			Behavior: &autoscalingv2.HorizontalPodAutoscalerBehavior{ScaleDown: &autoscalingv2.HPAScalingRules{StabilizationWindowSeconds: new(int32(0))}},
		},
	}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	waiting.Store(400)
	waitForNodes(t, ns, "a", 4)
	waiting.Store(300)
	three := waitForNodes(t, ns, "a", 3)
	if three["0"] != first["0"] {
		t.Error("expected the rank 0 pod not to be replaced")
	}

	waiting.Store(800)
	harness.Eventually(t, timeout, func() string {
		hpa, err := env.Core.AutoscalingV2().HorizontalPodAutoscalers(ns).Get(t.Context(), "a", metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range hpa.Status.Conditions {
			if c.Type == autoscalingv2.AbleToScale && c.Status == corev1.ConditionFalse &&
				strings.Contains(c.Message, "must be between minNodes and maxNodes of status.elastic") {
				return ""
			}
		}
		return fmt.Sprintf("the HPA does not report that scaling to 8 nodes was rejected: %+v", hpa.Status.Conditions)
	})
	if again := waitForNodes(t, ns, "a", 3); again["0"] != first["0"] {
		t.Error("expected the rank 0 pod not to be replaced")
	}
}
