package chaos

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-base/metrics/testutil"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/harness"
)

// Each of so many churners begins a life at this interval.
const churners, interval = 8, 20 * time.Second

// heapMayGrow is in bytes: a share of a heap whose caches are full would hide a leak.
const heapMayGrow = 1e6

// sample is what the controller takes at a moment.
type sample struct {
	goroutines, files, heap, resident, waiting, watches float64
	// jobs there are, those of namespaces that are going away included.
	jobs int64
}

func (s sample) String() string {
	return fmt.Sprintf("%.0f goroutines, %.0f files, heap %.1f MB, resident %.1f MB, %.0f keys waiting, %.0f watches, of %d jobs",
		s.goroutines, s.files, s.heap/1e6, s.resident/1e6, s.waiting, s.watches, s.jobs)
}

// scrape reads the metrics of a controller, and returns what adds up the series of one.
func scrape(t *testing.T, c *harness.Controller) func(string) float64 {
	t.Helper()
	body, err := c.Get(t.Context(), "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	all := testutil.NewMetrics()
	if err := testutil.ParseMetrics(body, &all); err != nil {
		t.Fatal(err)
	}
	return func(name string) float64 {
		var total float64
		if len(all[name]) == 0 {
			t.Fatalf("the controller has no metric %s", name)
		}
		for _, series := range all[name] {
			total += float64(series.Value)
		}
		return total
	}
}

func sampled(t *testing.T, s *subject) sample {
	t.Helper()
	_, err := s.current().Get(t.Context(), "/debug/pprof/heap?gc=1") // garbage is not to count
	must(t, err)
	sum := scrape(t, s.current())
	page, err := env.Trainer.TrainerV1alpha1().TrainJobs("").List(t.Context(), metav1.ListOptions{Limit: 1})
	if err != nil {
		t.Fatal(err)
	}
	return sample{
		jobs:       int64(len(page.Items)) + ptr.Deref(page.RemainingItemCount, 0),
		goroutines: sum("go_goroutines"), files: sum("process_open_fds"), heap: sum("go_memstats_heap_alloc_bytes"),
		resident: sum("process_resident_memory_bytes"), waiting: sum("workqueue_depth"), watches: float64(s.openWatches()),
	}
}

// median of a quantity.
func median(of []sample, quantity func(sample) float64) float64 {
	values := make([]float64, 0, len(of))
	for _, s := range of {
		values = append(values, quantity(s))
	}
	slices.Sort(values)
	return values[len(values)/2]
}

// Jobs come and go for as long as TRAINJOB_SOAK says, and the controller takes no more in
// the last quarter of the time than in the second.
func TestNothingGrowsWhileJobsComeAndGo(t *testing.T) {
	given := os.Getenv("TRAINJOB_SOAK")
	if given == "" {
		t.Skip("TRAINJOB_SOAK says for how long, such as 30m: make soak")
	}
	during, err := time.ParseDuration(given)
	if err != nil || during < time.Minute {
		t.Fatalf("TRAINJOB_SOAK=%s: must be a time of at least 1m, such as 30m", given)
	}
	s := startSubject(t)
	fillCaches(t)
	fillEventCaches(t)
	end := time.Now().Add(during)
	var samples []sample
	var lived atomic.Int64
	each(t, numbers(1+churners), 1+churners, func(t *testing.T, i int) {
		time.Sleep(interval / churners * time.Duration(i))
		pace := time.Tick(interval)
		for n := i; time.Now().Before(end); n++ {
			if i == 0 {
				time.Sleep(during / 120)
				samples = append(samples, sampled(t, s))
			} else {
				churn(t, n, pace)
				lived.Add(1)
			}
		}
	})
	quarter := len(samples) / 4
	early, late := samples[quarter:2*quarter], samples[3*quarter:]
	t.Logf("%d jobs in %v", lived.Load(), during)
	for i := 0; i < len(samples); i += max(1, len(samples)/12) {
		t.Logf("%3d %%: %v", 100*i/len(samples), samples[i])
	}
	for what, quantity := range map[string]func(sample) float64{
		"goroutines":    func(s sample) float64 { return s.goroutines },
		"open files":    func(s sample) float64 { return s.files },
		"bytes of heap": func(s sample) float64 { return s.heap },
		"bytes of RSS":  func(s sample) float64 { return s.resident },
		"keys waiting":  func(s sample) float64 { return s.waiting },
		"open watches":  func(s sample) float64 { return s.watches },
	} {
		before, after := median(early, quantity), median(late, quantity)
		t.Logf("%s: %.0f in the second quarter, %.0f in the last", what, before, after)
		if after > before*1.1+5 || what == "bytes of heap" && after > before+heapMayGrow {
			t.Errorf("%s have grown from %.0f to %.0f", what, before, after)
		}
	}
}

// fillCaches brings the caches of snapshots to their limits, 20 MiB together. With a small
// runtime for each job that would take hours, and look like a leak meanwhile.
func fillCaches(t *testing.T) {
	t.Helper()
	spec := builders.TorchSpec()
	spec.Template.Annotations = map[string]string{"ballast": strings.Repeat("x", 125_000)}
	each(t, numbers(64), 4, func(t *testing.T, _ int) {
		namespace := newNamespace(t)
		env.NewRuntime(t, namespace, spec)
		env.NewJob(t, namespace, name, builders.Suspended(true))
		awaitStatus(func(s trainer.TrainJobStatus) bool { return s.Nodes != nil })(t, namespace)
		empty(t, namespace)
	})
}

// fillEventCaches does the same for client-go's recorder, which remembers the Events of 4,096
// objects. A job without its runtime is the cheapest that gets one.
func fillEventCaches(t *testing.T) {
	t.Helper()
	const batch = 300 // the recorder drops Events when a thousand wait
	for range 4096/batch + 1 {
		namespace := newNamespace(t)
		for i := range batch {
			env.NewJob(t, namespace, fmt.Sprint("a", i))
		}
		env.AwaitEvent(t, namespace, fmt.Sprint("a", batch-1), "Warning/"+trainer.ReasonWaitingForRuntime)
		empty(t, namespace)
	}
}

// churn is a life in a new namespace. Its objects stay until the next is due. Then they are
// deleted, now and then with their namespace, which takes the control plane longer than a life.
func churn(t *testing.T, n int, next <-chan time.Time) {
	t.Helper()
	namespace := newNamespace(t)
	live(t, lives[lifeNames[n%len(lifeNames)]], namespace)
	if <-next; n%15 == 0 {
		must(t, env.Core.CoreV1().Namespaces().Delete(t.Context(), namespace, metav1.DeleteOptions{}))
	} else {
		empty(t, namespace)
	}
	completed.Delete(namespace)
}
