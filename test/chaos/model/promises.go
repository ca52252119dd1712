package model

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/harness"
)

const (
	// mostWrites of a job's UID, however often things fail.
	mostWrites = 120
	// known is how long the controller has known of what it must not act against. A sync that
	// had begun before, with calls that are slow, is nobody's fault.
	known = 4 * time.Second
)

// promises are watched over at every write, and at the end.
type promises struct {
	server *server

	lock   sync.Mutex
	broken []string
	// snapshots that were taken, by the UID of the job. One more is allowed for each that a
	// user deleted or orphaned.
	snapshots map[types.UID]int
	removed   map[types.UID]int
	writes    map[types.UID]int
	// ended is since when the controller has known, in this life, that a job is being deleted
	// or has ended.
	ended map[types.UID]time.Time
	// held is since when a job has been suspended.
	held map[types.UID]time.Time
	// results are the reasons of the conditions that the JobSets of a job have had.
	results map[types.UID][]string
	// over: everything must have come to rest.
	over bool
	// typed are the stored objects as Go types.
	typed sync.Map
}

func newPromises(s *server) promises {
	return promises{
		server: s, snapshots: map[types.UID]int{}, removed: map[types.UID]int{}, writes: map[types.UID]int{},
		ended: map[types.UID]time.Time{}, held: map[types.UID]time.Time{}, results: map[types.UID][]string{},
	}
}

func (p *promises) breaks(format string, values ...any) {
	p.broken = append(p.broken, fmt.Sprintf("%s ", time.Now().Format("15:04:05.000"))+fmt.Sprintf(format, values...))
}

// Write takes the errors that the controller logs. It recovers from a panic, and tells only there.
func (p *promises) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("panic")) {
		p.lock.Lock()
		defer p.lock.Unlock()
		p.breaks("%s", line)
	}
	return len(line), nil
}

// typed converts a stored object, once. The result must not be written to.
func typed[T any](p *promises, o *unstructured.Unstructured) *T {
	object, found := p.typed.Load(o)
	if !found {
		object = new(T)
		must(runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, object))
		p.typed.Store(o, object)
	}
	return object.(*T)
}

func (p *promises) jobOf(o *unstructured.Unstructured) *trainer.TrainJob {
	return typed[trainer.TrainJob](p, o)
}

func (p *promises) jobSetOf(o *unstructured.Unstructured) *jobset.JobSet {
	return typed[jobset.JobSet](p, o)
}

func terminal(job *trainer.TrainJob) string {
	for _, c := range job.Status.Conditions {
		if c.Status == metav1.ConditionTrue && (c.Type == string(trainer.TrainJobComplete) || c.Type == string(trainer.TrainJobFailed)) {
			return c.Type + "/" + c.Reason
		}
	}
	return ""
}

// delivered notes what the controller has seen of a job.
func (p *promises) delivered(resource string, c change) {
	if resource != "trainjobs" {
		return
	}
	p.lock.Lock()
	defer p.lock.Unlock()
	job := p.jobOf(c.now)
	if _, noted := p.ended[job.UID]; !noted && (job.DeletionTimestamp != nil || terminal(job) != "" || c.kind == "DELETED") {
		p.ended[job.UID] = time.Now()
	}
}

// restarted: a new life knows nothing yet.
func (p *promises) restarted() {
	p.lock.Lock()
	defer p.lock.Unlock()
	clear(p.ended)
}

// written checks a write as it is made.
func (p *promises) written(by string, k key, verb string, was, now *unstructured.Unstructured) {
	p.lock.Lock()
	defer p.lock.Unlock()
	if k.resource == "trainjobs" && now != nil {
		p.noteSuspension(p.jobOf(now))
	}
	if by == "jobset" {
		js := p.jobSetOf(now)
		for _, c := range js.Status.Conditions {
			uid := js.OwnerReferences[0].UID
			p.results[uid] = append(p.results[uid], c.Reason)
		}
	}
	if by != controller && by != late {
		if k.resource == "configmaps" && was != nil && (now == nil || len(now.GetOwnerReferences()) == 0) {
			for _, owner := range was.GetOwnerReferences() {
				p.removed[owner.UID]++
			}
		}
		return
	}
	if p.over {
		p.breaks("%s of %s %s, long after the last change", verb, k.resource, k.name)
	}
	if k.resource == "trainjobs" {
		p.ofJob(k, verb, was, now)
		return
	}
	p.ofDependent(k, verb, was, now, by == late)
}

func (p *promises) noteSuspension(job *trainer.TrainJob) {
	if job.Spec.Suspend == nil || !*job.Spec.Suspend {
		delete(p.held, job.UID)
	} else if _, noted := p.held[job.UID]; !noted {
		p.held[job.UID] = time.Now()
	}
}

// ofJob checks what the controller does to a TrainJob.
func (p *promises) ofJob(k key, verb string, was, now *unstructured.Unstructured) {
	before := p.jobOf(was)
	p.count(before.UID)
	if foreign(before) {
		p.breaks("%s of job %s, which has another manager", verb, k.name)
	}
	if verb == "delete" {
		ttl, done := before.Spec.TTLSecondsAfterFinished, before.Status.CompletionTime
		if ttl == nil || done == nil || time.Since(done.Time) < time.Duration(*ttl)*time.Second {
			p.breaks("job %s is deleted before its time: TTL %v, completed %v", k.name, text(ttl), done)
		}
		return
	}
	after := p.jobOf(now)
	if wrong := harness.Broken(after); wrong != "" {
		p.breaks("status of job %s: %s", k.name, wrong)
	}
	if end := terminal(before); end != "" && terminal(after) != end {
		p.breaks("the end of job %s was %s and is %q", k.name, end, terminal(after))
	}
	if terminal(before) == "" && terminal(after) == "Failed/"+trainer.ReasonDeadlineExceeded {
		if limit := before.Spec.ActiveDeadlineSeconds; limit == nil || time.Since(before.CreationTimestamp.Time) < time.Duration(*limit)*time.Second {
			p.breaks("job %s failed before its deadline %v", k.name, text(limit))
		}
		p.notEnded(k)
	} else if terminal(before) == "" && terminal(after) != "" && !slices.Contains(p.results[after.UID], after.Status.Reason) {
		p.breaks("job %s is %s, and no JobSet of its own has ended so", k.name, terminal(after))
	}
}

// notEnded checks that a job which is failed for its deadline had not come to an end that
// could be known.
func (p *promises) notEnded(k key) {
	set := p.server.objects[key{"jobsets", k.namespace, k.name}]
	job := p.server.objects[k]
	if set == nil || job == nil || !ownedBy(set, job.GetUID()) {
		return
	}
	if ended, since := p.jobSetEnd(set); ended && time.Since(since) > known {
		p.breaks("job %s failed for its deadline though its JobSet had ended at %v", k.name, since)
	}
}

func (p *promises) jobSetEnd(o *unstructured.Unstructured) (bool, time.Time) {
	for _, c := range p.jobSetOf(o).Status.Conditions {
		if c.Status == metav1.ConditionTrue && (c.Type == string(jobset.JobSetCompleted) || c.Type == string(jobset.JobSetFailed)) {
			return true, c.LastTransitionTime.Time
		}
	}
	return false, time.Time{}
}

func foreign(job *trainer.TrainJob) bool {
	return job.Spec.ManagedBy != nil && *job.Spec.ManagedBy != trainer.ManagedByTrainJobController
}

func ownedBy(o *unstructured.Unstructured, uid types.UID) bool {
	for _, owner := range o.GetOwnerReferences() {
		if owner.UID == uid {
			return true
		}
	}
	return false
}

func (p *promises) count(uid types.UID) {
	if p.writes[uid]++; p.writes[uid] == mostWrites+1 {
		p.breaks("more than %d writes for job %s", mostWrites, uid)
	}
}

// ofDependent checks what the controller does to anything but TrainJobs.
func (p *promises) ofDependent(k key, verb string, was, now *unstructured.Unstructured, late bool) {
	if k.resource == "events" {
		return
	}
	object := now
	if was != nil {
		object = was
	}
	if len(object.GetOwnerReferences()) == 0 {
		p.breaks("%s of %s %s, which is nobody's", verb, k.resource, k.name)
		return
	}
	uid := object.GetOwnerReferences()[0].UID
	p.count(uid)
	job := p.server.objects[key{"trainjobs", k.namespace, object.GetOwnerReferences()[0].Name}]
	if job != nil && job.GetUID() == uid && foreign(p.jobOf(job)) {
		p.breaks("%s of %s %s of a job that has another manager", verb, k.resource, k.name)
	}
	snapshotted := k.resource == "configmaps" && k.name == object.GetOwnerReferences()[0].Name+"-runtime-snapshot"
	switch {
	case verb == "create":
		for other, o := range p.server.objects {
			if other != k && other.resource == k.resource && ownedBy(o, uid) {
				p.breaks("%s %s is the second of its job, beside %s", k.resource, k.name, other.name)
			}
		}
		if since, noted := p.ended[uid]; noted && !late && time.Since(since) > known {
			p.breaks("%s %s is created for a job known since %v to be gone or ended", k.resource, k.name, since.Format("15:04:05.000"))
		}
		if snapshotted {
			if p.snapshots[uid]++; p.snapshots[uid] > 1+p.removed[uid] {
				p.breaks("snapshot %s is taken the %d. time", k.name, p.snapshots[uid])
			}
		}
	case snapshotted && now != nil && text(was.Object["data"]) != text(now.Object["data"]):
		p.breaks("snapshot %s is written over", k.name)
	case k.resource == "jobsets" && now != nil && suspended(was) && !suspended(now):
		if since, held := p.held[uid]; held && !late && time.Since(since) > known {
			p.breaks("JobSet %s is resumed though its job has been suspended since %v", k.name, since.Format("15:04:05.000"))
		}
	}
}

func suspended(o *unstructured.Unstructured) bool {
	value, _, _ := unstructured.NestedBool(o.Object, "spec", "suspend")
	return value
}

// atTheEnd checks what must have come true when nothing has failed for long.
func (p *promises) atTheEnd() {
	p.server.mu.Lock()
	defer p.server.mu.Unlock()
	p.lock.Lock()
	defer p.lock.Unlock()
	p.over = true
	alive := map[types.UID]bool{}
	for k, o := range p.server.objects {
		alive[o.GetUID()] = true
		if k.resource == "trainjobs" {
			p.jobAtTheEnd(k, p.jobOf(o))
		}
	}
	for k, o := range p.server.objects {
		for _, owner := range o.GetOwnerReferences() {
			if !alive[owner.UID] {
				p.breaks("%s %s is left of a job that is gone", k.resource, k.name)
			}
		}
	}
}

func (p *promises) jobAtTheEnd(k key, job *trainer.TrainJob) {
	if foreign(job) {
		if job.Status.State != "" {
			p.breaks("job %s has another manager and the state %s", k.name, job.Status.State)
		}
		return
	}
	if job.DeletionTimestamp != nil {
		p.breaks("job %s is still being deleted", k.name)
		return
	}
	if wrong := harness.Broken(job); wrong != "" || job.Status.State == "" {
		p.breaks("job %s at the end: state %q, %s", k.name, job.Status.State, wrong)
	}
	set := p.server.objects[key{"jobsets", k.namespace, k.name}]
	ours := set != nil && ownedBy(set, job.UID)
	end := terminal(job)
	if end != "" {
		if job.Spec.TTLSecondsAfterFinished != nil {
			p.breaks("job %s has finished at %v and is still there, TTL %d", k.name, job.Status.CompletionTime, *job.Spec.TTLSecondsAfterFinished)
		}
		if end == "Failed/"+trainer.ReasonDeadlineExceeded && ours {
			if ended, _ := p.jobSetEnd(set); !ended {
				p.breaks("job %s has failed for its deadline, and its JobSet goes on", k.name)
			}
		}
		return
	}
	if limit := job.Spec.ActiveDeadlineSeconds; limit != nil {
		p.breaks("job %s is %s/%s beyond its deadline of %ds", k.name, job.Status.State, job.Status.Reason, *limit)
	}
	p.waitsAtTheEnd(k, job, set, ours)
}

// waitsAtTheEnd checks a job that has not ended: it has what it needs, and its status says
// what is so.
func (p *promises) waitsAtTheEnd(k key, job *trainer.TrainJob, set *unstructured.Unstructured, ours bool) {
	snapshot := p.server.objects[key{"configmaps", k.namespace, k.name + "-runtime-snapshot"}]
	switch {
	case ours && suspended(set) != (job.Spec.Suspend != nil && *job.Spec.Suspend):
		p.breaks("job %s: spec.suspend %v, and that of its JobSet %v", k.name, *job.Spec.Suspend, suspended(set))
	case ours:
		if ended, _ := p.jobSetEnd(set); ended {
			p.breaks("job %s is %s, and its JobSet has ended", k.name, job.Status.State)
		}
		if held := job.Spec.Suspend != nil && *job.Spec.Suspend; held != (job.Status.State == trainer.TrainJobSuspended) {
			p.breaks("job %s: spec.suspend %v, state %s/%s", k.name, held, job.Status.State, job.Status.Reason)
		} else if !held && job.Status.State != trainer.TrainJobRunning {
			p.breaks("job %s is %s/%s, and its pods are ready", k.name, job.Status.State, job.Status.Reason)
		}
	case set != nil && job.Status.State != trainer.TrainJobSuspended && job.Status.Reason != trainer.ReasonJobSetConflict && job.Status.Reason != trainer.ReasonSnapshotConflict:
		p.breaks("job %s is %s/%s, and a stranger has its JobSet's name", k.name, job.Status.State, job.Status.Reason)
	case set == nil && job.Status.State == trainer.TrainJobSuspended:
		// A job gets its JobSet the first time it is not suspended.
	case set == nil && (job.Status.Reason != trainer.ReasonSnapshotConflict || snapshot == nil || ownedBy(snapshot, job.UID)):
		p.breaks("job %s has no JobSet: %s/%s %s", k.name, job.Status.State, job.Status.Reason, job.Status.Message)
	}
	if ours && (snapshot == nil || !ownedBy(snapshot, job.UID)) {
		p.breaks("job %s has no snapshot of its own: %s/%s", k.name, job.Status.State, job.Status.Reason)
	}
}
