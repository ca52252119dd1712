package model

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
)

const (
	namespace = "team"
	// troubled is how long calls fail, watches lag and the process dies, and users act.
	troubled = 60 * time.Second
	// calm is how long things have afterwards to come right: longer than any backoff,
	// deadline and time to live together.
	calm = 4 * time.Minute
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
	w.server.written = w.promises.written
	w.act("admin", func() error { return w.put("trainingruntimes", "runtime", runtimeObject()) })
	w.running.Go(func() { w.keepController(ctx) })
	w.running.Go(func() { w.playJobSets(ctx) })
	w.running.Go(func() { w.collect(ctx) })
	for i := range 3 {
		w.running.Go(func() { w.playUser(ctx, i) })
	}
	wait(ctx, troubled+calm)
	w.promises.atTheEnd()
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

// act is something that somebody other than the controller does. That it is refused is part
// of life.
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

// playUser has two names of jobs, and does to jobs of them what users do.
func (w *world) playUser(ctx context.Context, user int) {
	chance := w.chance(uint64(100 + user))
	name := fmt.Sprintf("job-%d", user%2)
	wait(ctx, time.Duration(chance.IntN(5000))*time.Millisecond)
	w.createJob(chance, name)
	for w.past() < troubled {
		if !wait(ctx, time.Duration(chance.IntN(9000)+1)*time.Millisecond) {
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

func (w *world) oneAct(chance *rand.Rand, name string) {
	job := key{"trainjobs", namespace, name}
	patch := func(what string, k key, body string) {
		w.act(what, func() error {
			_, err := w.server.patch("user", k, "", types.MergePatchType, []byte(body))
			return err
		})
	}
	remove := func(what string, k key, policy metav1.DeletionPropagation) {
		w.act(what, func() error { return w.server.delete("user", k, metav1.DeleteOptions{PropagationPolicy: &policy}) })
	}
	switch chance.IntN(14) {
	case 0, 1:
		patch("user suspends "+name, job, `{"spec":{"suspend":true}}`)
	case 2, 3, 4:
		patch("user resumes "+name, job, `{"spec":{"suspend":false}}`)
	case 5:
		patch("queue resumes "+name, job, placing(chance.IntN(3)))
	case 6:
		policy := propagations[chance.IntN(3)]
		remove("user deletes "+name+" "+string(policy), job, policy)
	case 7, 8, 9:
		w.createJob(chance, name)
	case 10:
		remove("user deletes the JobSet of "+name, key{"jobsets", namespace, name}, metav1.DeletePropagationBackground)
	case 11:
		remove("user deletes the snapshot of "+name, key{"configmaps", namespace, name + "-runtime-snapshot"}, metav1.DeletePropagationBackground)
	case 12:
		runtimes := key{"trainingruntimes", namespace, "runtime"}
		if chance.IntN(2) == 0 {
			remove("admin deletes the runtime", runtimes, metav1.DeletePropagationBackground)
			away := time.Duration(chance.IntN(3000)) * time.Millisecond
			w.running.Go(func() {
				time.Sleep(away)
				w.act("admin creates the runtime", func() error { return w.put("trainingruntimes", "runtime", runtimeObject()) })
			})
		} else {
			patch("admin edits the runtime", runtimes, fmt.Sprintf(`{"metadata":{"labels":{"edit":"%d"}}}`, chance.IntN(1000)))
		}
	case 13:
		w.act("stranger takes the name of "+name, func() error { return w.put("jobsets", name, &jobset.JobSet{}) })
		w.running.Go(func() {
			time.Sleep(8 * time.Second)
			w.act("stranger leaves "+name, func() error { return w.leave(name) })
		})
	}
}

// leave deletes a JobSet that is nobody's.
func (w *world) leave(name string) error {
	k := key{"jobsets", namespace, name}
	o, err := w.server.get(k)
	if err != nil || len(o.GetOwnerReferences()) > 0 {
		return err
	}
	uid := o.GetUID()
	return w.server.delete("stranger", k, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &uid}})
}

// placing resumes a job with a patch of its pods.
func placing(zone int) string {
	return fmt.Sprintf(`{"spec":{"suspend":false,"runtimePatches":[{"manager":"kueue.x-k8s.io/manager","trainingRuntimeSpec":{"template":{"spec":{"replicatedJobs":[
		{"name":"node","template":{"spec":{"template":{"spec":{"nodeSelector":{"zone":"z%d"}}}}}}]}}}}]}}`, zone)
}

// playJobSets does, each late, what the JobSet controller does.
func (w *world) playJobSets(ctx context.Context) {
	chance := w.chance(1)
	begun := map[types.UID]time.Time{}
	for wait(ctx, time.Duration(200+chance.IntN(1500))*time.Millisecond) {
		sets, _ := w.server.list("jobsets", "", labels.Everything())
		for _, o := range sets {
			if len(o.GetOwnerReferences()) == 0 || o.GetDeletionTimestamp() != nil {
				continue
			}
			var js jobset.JobSet
			if err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &js); err != nil {
				panic(err)
			}
			if !nextJobSetStatus(&js, chance, begun) {
				continue
			}
			tree, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&js.Status)
			if err != nil {
				panic(err)
			}
			k := key{"jobsets", o.GetNamespace(), o.GetName()}
			w.act("JobSet controller: "+o.GetName(), func() error {
				_, err := w.server.update("jobset", k, "status", func(*unstructured.Unstructured) (*unstructured.Unstructured, error) {
					o.Object["status"] = tree
					return o, nil
				})
				return err
			})
		}
	}
}

// nextJobSetStatus brings a JobSet one step on, and says whether there was one.
func nextJobSetStatus(js *jobset.JobSet, chance *rand.Rand, begun map[types.UID]time.Time) bool {
	for _, c := range js.Status.Conditions {
		if c.Status == metav1.ConditionTrue && (c.Type == string(jobset.JobSetCompleted) || c.Type == string(jobset.JobSetFailed)) {
			return false
		}
	}
	held := js.Spec.Suspend != nil && *js.Spec.Suspend
	if held != heldBack(js) {
		builders.HeldBack(held)(js)
		js.Status.ReplicatedJobsStatus = nil
		return true
	}
	if held {
		return false
	}
	if len(js.Status.ReplicatedJobsStatus) == 0 {
		begun[js.UID] = time.Now()
		for _, job := range js.Spec.ReplicatedJobs {
			js.Status.ReplicatedJobsStatus = append(js.Status.ReplicatedJobsStatus, builders.Ready(job.Name))
		}
		return true
	}
	if time.Since(begun[js.UID]) < time.Duration(2+chance.IntN(25))*time.Second {
		return false
	}
	if chance.IntN(4) == 0 {
		builders.Ended(jobset.JobSetFailed, "FailedJobs", "jobset failed due to one or more job failures")(js)
	} else {
		builders.Ended(jobset.JobSetCompleted, "AllJobsCompleted", "jobset completed successfully")(js)
	}
	return true
}

func heldBack(js *jobset.JobSet) bool {
	for _, c := range js.Status.Conditions {
		if c.Type == string(jobset.JobSetSuspended) {
			return c.Status == metav1.ConditionTrue
		}
	}
	return false
}

// collect is the garbage collector.
func (w *world) collect(ctx context.Context) {
	chance := w.chance(2)
	for wait(ctx, time.Duration(100+chance.IntN(2000))*time.Millisecond) {
		all := map[types.UID]bool{}
		var objects []*unstructured.Unstructured
		var keys []key
		for _, resource := range slices.Sorted(maps.Keys(kinds)) {
			some, _ := w.server.list(resource, "", labels.Everything())
			for _, o := range some {
				all[o.GetUID()] = true
				objects, keys = append(objects, o), append(keys, key{resource, o.GetNamespace(), o.GetName()})
			}
		}
		for i, o := range objects {
			w.collectOne(keys[i], o, all, objects, keys)
		}
	}
}

// collectOne deletes what has lost its owner, and ends deletions that wait for dependents.
func (w *world) collectOne(k key, o *unstructured.Unstructured, all map[types.UID]bool, objects []*unstructured.Unstructured, keys []key) {
	uid := o.GetUID()
	for _, owner := range o.GetOwnerReferences() {
		if !all[owner.UID] && o.GetDeletionTimestamp() == nil {
			w.act("gc deletes "+k.resource+" "+k.name, func() error {
				return w.server.delete("gc", k, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &uid}})
			})
			return
		}
	}
	foreground, orphan := slices.Contains(o.GetFinalizers(), metav1.FinalizerDeleteDependents), slices.Contains(o.GetFinalizers(), metav1.FinalizerOrphanDependents)
	if !foreground && !orphan {
		return
	}
	left := false
	for i, dependent := range objects {
		for _, owner := range dependent.GetOwnerReferences() {
			if owner.UID == uid {
				left = left || foreground
				w.act("gc: dependent "+keys[i].resource+" "+keys[i].name, func() error { return w.release(keys[i], dependent, orphan) })
			}
		}
	}
	if !left {
		w.act("gc ends the deletion of "+k.name, func() error {
			_, err := w.server.update("gc", k, "", func(now *unstructured.Unstructured) (*unstructured.Unstructured, error) {
				if now.GetUID() != uid {
					return nil, notFound(k)
				}
				now.SetFinalizers(slices.DeleteFunc(now.GetFinalizers(), func(f string) bool {
					return f == metav1.FinalizerDeleteDependents || f == metav1.FinalizerOrphanDependents
				}))
				return now, nil
			})
			return err
		})
	}
}

// release deletes a dependent, or takes its owner away.
func (w *world) release(k key, dependent *unstructured.Unstructured, orphan bool) error {
	uid := dependent.GetUID()
	if !orphan {
		return w.server.delete("gc", k, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &uid}})
	}
	_, err := w.server.update("gc", k, "", func(now *unstructured.Unstructured) (*unstructured.Unstructured, error) {
		if now.GetUID() != uid {
			return nil, notFound(k)
		}
		now.SetOwnerReferences(nil)
		return now, nil
	})
	return err
}
