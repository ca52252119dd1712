package collect

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/trainjob/controller/pkg/history"
)

// logs answers as the API server does, with lines about what it was asked for.
func logs(t *testing.T) *kubernetes.Clientset {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/namespaces/default/pods/a/log") {
			http.NotFound(w, r)
			return
		}
		q := r.URL.Query()
		fmt.Fprintf(w, "%s\nHF_TOKEN=hunter2 %s previous=%s lines=%s\n", strings.Repeat("x", mostLog), q.Get("container"), q.Get("previous"), q.Get("tailLines"))
	}))
	t.Cleanup(server.Close)
	return kubernetes.NewForConfigOrDie(&rest.Config{Host: server.URL})
}

func TestTheLastWordsOfEachContainerThatFailedAreReadOnce(t *testing.T) {
	ended := func(code int32) corev1.ContainerState {
		return corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: code}}
	}
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "a", UID: "1"}}
	pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{Name: "fine", State: ended(0)}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{
		{Name: "failed", State: ended(1)}, {Name: "again", RestartCount: 1, LastTerminationState: ended(137)}, {Name: "runs"},
	}
	ctx, stop := context.WithCancel(t.Context())
	reported := make(chan history.Log, 10)
	reader := newLogReader(logs(t), 100, func(_ *corev1.Pod, log history.Log) { reported <- log })
	for range 3 { // a pod is seen many times
		reader.look(pod)
	}
	var all sync.WaitGroup
	all.Go(func() { reader.run(ctx) })
	var words []string
	for range 2 {
		log := <-reported
		if len(log.Text) > mostLog+len(Masked) {
			t.Errorf("%d bytes of %s are kept", len(log.Text), log.Container)
		}
		words = append(words, log.Text[strings.Index(log.Text, "\n")+1:])
	}
	stop()
	all.Wait()
	slices.Sort(words)
	want := []string{"HF_TOKEN=(masked) again previous=true lines=100\n", "HF_TOKEN=(masked) failed previous= lines=100\n"}
	if !slices.Equal(words, want) || len(reported) > 0 {
		t.Errorf("%q and %d more, want %q", words, len(reported), want)
	}
}
