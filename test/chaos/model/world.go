package model

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"
	"k8s.io/klog/v2/textlogger"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/harness"
)

const (
	namespace = "team"
	// troubled is how long calls fail, watches lag and the process dies, and users act.
	troubled = 40 * time.Second
	// calm is how long things have afterwards to come right: longer than any backoff,
	// deadline and time to live together.
	calm = 4 * time.Minute
	// idle is how long nothing may be written after that.
	idle = time.Minute
)

// world is a server with everybody who works on it, in virtual time.
type world struct {
	seed    uint64
	server  *server
	begun   time.Time
	running sync.WaitGroup
	stop    context.CancelFunc

	mu sync.Mutex
	promises
	faults map[string]int
	deaths int
	acts   []string
}

// run lives a world from its seed to its end, and returns what was broken.
func run(ctx context.Context, seed uint64) *world {
	ctx, stop := context.WithCancel(ctx)
	w := &world{seed: seed, server: newServer(), begun: time.Now(), stop: stop, faults: map[string]int{}}
	w.promises = newPromises(w.server)
	w.server.written = func(by string, k key, verb string, was, now *unstructured.Unstructured) {
		if by == controller || by == late {
			w.act(fmt.Sprint(by, ": ", verb, " ", k.resource, " ", k.name), func() error { return nil })
		}
		w.promises.written(by, k, verb, was, now)
	}
	ctx = klog.NewContext(ctx, textlogger.NewLogger(textlogger.NewConfig(textlogger.Verbosity(-1), textlogger.Output(&w.promises))))
	w.act("admin", func() error { return w.put("trainingruntimes", "runtime", runtimeObject()) })
	w.running.Go(func() { w.keepController(ctx) })
	w.running.Go(func() { w.playJobSets(ctx) })
	w.running.Go(func() { w.collect(ctx) })
	users := 2
	if seed%8 == 0 {
		users++
	}
	for i := range users {
		w.running.Go(func() { w.playUser(ctx, i) })
	}
	wait(ctx, troubled+calm)
	w.promises.atTheEnd()
	wait(ctx, idle)
	stop()
	w.running.Wait()
	return w
}

func wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// chance of an actor, so that what one draws does not change what another does.
func (w *world) chance(actor uint64) *rand.Rand { return rand.New(rand.NewPCG(w.seed, actor)) }

func (w *world) past() time.Duration { return time.Since(w.begun) }

// act does something and puts it into the trace. That it is refused is part of life.
func (w *world) act(who string, do func() error) {
	err := do()
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.acts) < 400 {
		w.acts = append(w.acts, fmt.Sprintf("%8v %s: %v", w.past().Round(time.Millisecond), who, err))
	}
}

func (w *world) put(resource, name string, object runtime.Object) error {
	tree, err := runtime.DefaultUnstructuredConverter.ToUnstructured(object)
	if err != nil {
		return err
	}
	o := &unstructured.Unstructured{Object: tree}
	o.SetAPIVersion(kinds[resource].apiVersion)
	o.SetKind(kinds[resource].kind)
	o.SetName(name)
	_, err = w.server.create("user", key{resource, namespace, name}, o)
	return err
}

func runtimeObject() runtime.Object { return builders.TrainingRuntime("runtime", builders.TorchSpec()) }

// playUser does to the jobs of a name what users do. The first two users share theirs.
func (w *world) playUser(ctx context.Context, user int) {
	chance := w.chance(uint64(100 + user))
	name := fmt.Sprintf("job-%d", user/2)
	wait(ctx, moment(chance, 5000))
	w.createJob(chance, name)
	for w.past() < troubled {
		if !wait(ctx, moment(chance, 9000)) {
			return
		}
		w.oneAct(chance, name)
	}
}

func (w *world) createJob(chance *rand.Rand, name string) {
	options := []builders.JobOption{builders.Runtime(trainer.TrainingRuntimeKind, "runtime"), builders.Suspended(chance.IntN(3) == 0)}
	if chance.IntN(3) == 0 {
		options = append(options, builders.Deadline(int64(1+chance.IntN(40))))
	}
	if chance.IntN(2) == 0 {
		options = append(options, builders.TTL(int32(chance.IntN(20))))
	}
	manager := trainer.ManagedByTrainJobController
	if chance.IntN(10) == 0 {
		manager = trainer.ManagedByMultiKueue
	}
	options = append(options, builders.ManagedBy(manager), builders.UID(""))
	w.act("user creates "+name, func() error { return w.put("trainjobs", name, builders.TrainJob(name, options...)) })
}

var propagations = []metav1.DeletionPropagation{metav1.DeletePropagationBackground, metav1.DeletePropagationForeground, metav1.DeletePropagationOrphan}

func (w *world) patch(what string, k key, body string) {
	w.act(what+" "+k.name, func() error {
		_, err := w.server.patch("user", k, "", types.MergePatchType, []byte(body))
		return err
	})
}

func (w *world) remove(k key, policy metav1.DeletionPropagation) {
	w.act(fmt.Sprint("user deletes ", k.resource, " ", k.name, " ", policy), func() error {
		return w.server.delete("user", k, metav1.DeleteOptions{PropagationPolicy: &policy})
	})
}

// later does something within so many seconds.
func (w *world) later(chance *rand.Rand, seconds int, do func()) {
	after := moment(chance, seconds*1000)
	w.running.Go(func() {
		time.Sleep(after)
		do()
	})
}

// moment is a time of up to so many milliseconds, so fine that no two actors share one.
func moment(chance *rand.Rand, milliseconds int) time.Duration {
	return time.Duration(chance.Int64N(int64(milliseconds) * int64(time.Millisecond)))
}

func (w *world) oneAct(chance *rand.Rand, name string) {
	job, set, snapshot := key{"trainjobs", namespace, name}, key{"jobsets", namespace, name}, key{"configmaps", namespace, name + "-runtime-snapshot"}
	runtimes := key{"trainingruntimes", namespace, "runtime"}
	switch chance.IntN(20) {
	case 0, 1:
		w.patch("user suspends", job, harness.Suspend)
	case 2, 3, 4:
		w.patch("user resumes", job, harness.Resume)
	case 5, 6:
		if o, err := w.server.get(job); err == nil && suspended(o) {
			w.patch("Kueue admits", job, placing(chance.IntN(3)))
		}
	case 7:
		w.patch("Kueue evicts", job, `{"spec":{"suspend":true,"runtimePatches":null}}`)
		w.patch("Kueue suspends JobSet", set, harness.Suspend)
	case 8:
		w.remove(job, propagations[chance.IntN(3)])
	case 9:
		w.remove(job, metav1.DeletePropagationBackground)
		w.createJob(chance, name)
	case 10:
		w.patch("user puts a finalizer on", job, `{"metadata":{"finalizers":["example.com/hold"]}}`)
		w.remove(job, propagations[chance.IntN(2)])
		w.later(chance, 20, func() { w.patch("user takes the finalizers off", job, `{"metadata":{"finalizers":null}}`) })
	case 11:
		w.remove(set, propagations[chance.IntN(2)])
	case 12:
		w.remove(snapshot, metav1.DeletePropagationBackground)
	case 13:
		w.remove(runtimes, metav1.DeletePropagationBackground)
		w.later(chance, 3, func() {
			w.act("admin creates the runtime", func() error { return w.put("trainingruntimes", "runtime", runtimeObject()) })
		})
	case 14:
		w.patch("admin edits", runtimes, fmt.Sprintf(`{"metadata":{"labels":{"edit":"%d"}}}`, chance.IntN(1000)))
	case 15:
		w.squat(chance, set, &jobset.JobSet{})
	case 16:
		w.squat(chance, snapshot, &corev1.ConfigMap{})
	default:
		w.createJob(chance, name)
	}
}

// squat has a stranger take the name of one of a job's objects for a while.
func (w *world) squat(chance *rand.Rand, k key, object runtime.Object) {
	w.act("stranger creates "+k.resource+" "+k.name, func() error { return w.put(k.resource, k.name, object) })
	w.later(chance, 16, func() {
		if o, err := w.server.get(k); err == nil && len(o.GetOwnerReferences()) == 0 {
			w.remove(k, metav1.DeletePropagationBackground)
		}
	})
}

// placing resumes a job with a patch of its pods.
func placing(zone int) string {
	return fmt.Sprintf(`{"spec":{"suspend":false,"runtimePatches":[{"manager":"kueue.x-k8s.io/manager","trainingRuntimeSpec":{"template":{"spec":{"replicatedJobs":[
		{"name":"node","template":{"spec":{"template":{"spec":{"nodeSelector":{"zone":"z%d"}}}}}}]}}}}]}}`, zone)
}
