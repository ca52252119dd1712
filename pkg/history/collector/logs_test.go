package collector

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
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/builders"
)

// newLogClient returns a client for a fake API server whose pod logs echo the request parameters
// after 2 MiB of progress bars.
func newLogClient(t *testing.T) *kubernetes.Clientset {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/namespaces/default/pods/a/log") {
			http.NotFound(w, r)
			return
		}
		q := r.URL.Query()
		fmt.Fprintf(w, "%s\nHF_TOKEN=hunter2 %s previous=%s lines=%s\n",
			strings.Repeat("\r 42%|##  | 42/100", 2<<20/16), q.Get("container"), q.Get("previous"), q.Get("tailLines"))
	}))
	t.Cleanup(server.Close)
	return kubernetes.NewForConfigOrDie(&rest.Config{Host: server.URL})
}

func TestLogReader(t *testing.T) {
	terminated := func(code int32) corev1.ContainerState {
		return corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: code}}
	}
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "a", UID: "1"}}
	pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{Name: "fine", State: terminated(0)}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{
		{Name: "failed", State: terminated(1)}, {Name: "again", RestartCount: 1, LastTerminationState: terminated(137)}, {Name: "runs"},
	}
	ctx, stop := context.WithCancel(t.Context())
	reported := make(chan history.Log, 10)
	reader := newLogReader(newLogClient(t), 100, func(_ *corev1.Pod, log history.Log) { reported <- log })
	for range 3 { // repeated updates must not cause repeated requests
		reader.enqueueFailures(pod)
	}
	var wg sync.WaitGroup
	wg.Go(func() { reader.run(ctx) })
	var tails []string
	for range 2 {
		log := <-reported
		if len(log.Text) > maxLogBytes+len("(masked)") {
			t.Errorf("got %d bytes for container %s, want at most %d", len(log.Text), log.Container, maxLogBytes+len("(masked)"))
		}
		tails = append(tails, log.Text[max(strings.Index(log.Text, "HF_TOKEN"), 0):])
	}
	stop()
	wg.Wait()
	slices.Sort(tails)
	want := []string{"HF_TOKEN=(masked) again previous=true lines=100\n", "HF_TOKEN=(masked) failed previous= lines=100\n"}
	if !slices.Equal(tails, want) || len(reported) > 0 {
		t.Errorf("got logs %q and %d unexpected logs, want only %q", tails, len(reported), want)
	}
}

func TestFetchLogsOnRestart(t *testing.T) {
	f := newFixture(t)
	job := builders.TrainJob("a")
	js, _, pod, _ := childObjects(job)
	pod.Name = "a"
	f.logs = newLogReader(newLogClient(t), 100, f.onLog)
	f.onTrainJob(job, watch.Modified)
	f.onJobSet(js, watch.Modified)
	for restarts := range int32(3) {
		pod = pod.DeepCopy()
		pod.Status.ContainerStatuses[0].RestartCount = restarts
		f.onPod(pod, watch.Modified)
		f.logs.fetch(t.Context(), <-f.logs.queue)
		if logs := f.flushAndGetRecord(job.UID).Logs; len(logs) != int(restarts)+1 || logs[restarts].RestartCount != restarts {
			t.Fatalf("got %d logs after %d restarts, want one for each failure, in order", len(logs), restarts)
		}
	}
}

func TestLogQueueIsolation(t *testing.T) {
	reader := newLogReader(nil, 100, nil)
	_, _, pod, _ := childObjects(builders.TrainJob("a"))
	for restarts := range int32(logQueueSize) {
		pod.Status.ContainerStatuses[0].RestartCount = restarts
		reader.enqueueFailures(pod)
	}
	pod.Namespace, pod.UID = "other", "other"
	reader.enqueueFailures(pod)
	if n := len(reader.queue); n != maxQueuedLogs+1 {
		t.Errorf("got %d queued requests, want %d", n, maxQueuedLogs+1)
	}
}
