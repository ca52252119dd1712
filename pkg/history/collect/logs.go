package collect

import (
	"context"
	"io"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"
	"k8s.io/utils/lru"

	"github.com/trainjob/controller/pkg/history"
)

const (
	// mostLog bytes of a container are kept: its last ones.
	mostLog = 16 << 10
	// mostRead bytes are read for that: the API server counts lines, and lines may be long.
	mostRead = 1 << 20
	// logReaders read at a time, and logQueue containers wait. What comes when the queue is full
	// is left out: when a thousand pods fail at once, the first of them tell why.
	logReaders = 4
	logQueue   = 1000
)

// logReader reads the end of the logs of containers that have failed, as soon as that is seen:
// the pod may be gone a moment later.
type logReader struct {
	core   kubernetes.Interface
	lines  int64
	notify func(*corev1.Pod, history.Log)
	queue  chan failed
	read   *lru.Cache // what has been read, or waits
}

// failed is one end of a container.
type failed struct {
	pod       *corev1.Pod
	container string
	// previous says that the container runs again.
	previous bool
}

type attempt struct {
	pod       types.UID
	container string
	restarts  int32
}

func newLogReader(core kubernetes.Interface, lines int64, notify func(*corev1.Pod, history.Log)) *logReader {
	return &logReader{core: core, lines: lines, notify: notify, queue: make(chan failed, logQueue), read: lru.New(10 * logQueue)}
}

// look finds containers of a pod that have failed since it was last looked at.
func (r *logReader) look(pod *corev1.Pod) {
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		f := failed{pod: pod, container: s.Name}
		ended, restarts := s.State.Terminated, s.RestartCount
		if ended == nil {
			ended, f.previous, restarts = s.LastTerminationState.Terminated, true, restarts-1
		}
		if ended == nil || ended.ExitCode == 0 {
			continue
		}
		key := attempt{pod.UID, s.Name, restarts}
		if _, known := r.read.Get(key); known {
			continue
		}
		select {
		case r.queue <- f:
			r.read.Add(key, true)
		default:
		}
	}
}

func (r *logReader) run(ctx context.Context) {
	var all sync.WaitGroup
	for range logReaders {
		all.Go(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case f := <-r.queue:
					r.readOne(ctx, f)
				}
			}
		})
	}
	all.Wait()
}

func (r *logReader) readOne(ctx context.Context, f failed) {
	stream, err := r.core.CoreV1().Pods(f.pod.Namespace).GetLogs(f.pod.Name, &corev1.PodLogOptions{
		Container: f.container, Previous: f.previous, TailLines: &r.lines,
	}).Stream(ctx)
	if err != nil {
		klog.FromContext(ctx).V(2).Info("No log of a container that has failed", "pod", klog.KObj(f.pod), "container", f.container, "err", err)
		return
	}
	defer stream.Close()
	text, err := io.ReadAll(io.LimitReader(stream, mostRead))
	if err != nil && len(text) == 0 {
		return
	}
	text = text[max(0, len(text)-mostLog):]
	r.notify(f.pod, history.Log{Pod: f.pod.Name, Container: f.container, Text: maskText(string(text))})
}
