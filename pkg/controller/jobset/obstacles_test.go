package jobset

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/builders"
)

// waitingSince is the status of a job whose pods are waited for.
func waitingSince(second int) builders.JobOption {
	return func(job *trainer.TrainJob) {
		at := metav1.NewTime(builders.At(second))
		job.Status.State, job.Status.Reason, job.Status.LastTransitionTime = trainer.TrainJobPending, trainer.ReasonWaitingForPods, &at
		job.Status.StartTime, job.Status.Lifecycle = &at, &trainer.LifecycleLimits{}
	}
}

func childOf(js *jobset.JobSet, name string, second int, wants, has int32) *batchv1.Job {
	return &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: js.Namespace, Name: name, UID: types.UID("uid-of-" + name),
			CreationTimestamp: metav1.NewTime(builders.At(second)), Labels: map[string]string{jobset.JobSetNameKey: js.Name},
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(js, jobset.SchemeGroupVersion.WithKind("JobSet"))},
		},
		Spec:   batchv1.JobSpec{Parallelism: &wants, Completions: &wants},
		Status: batchv1.JobStatus{Active: has},
	}
}

func eventAbout(kind, name string, uid types.UID, reason, message string, second int) *corev1.Event {
	return &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Namespace: builders.Namespace, Name: fmt.Sprint(name, ".", second)},
		InvolvedObject: corev1.ObjectReference{Kind: kind, Namespace: builders.Namespace, Name: name, UID: uid},
		Type:           corev1.EventTypeWarning, Reason: reason, Message: message, LastTimestamp: metav1.NewTime(builders.At(second)),
	}
}

// waits is a fixture with a job that waits for the pods of its JobSet since second 10.
func waits(t *testing.T) (*fixture, *jobset.JobSet) {
	t.Helper()
	job := builders.TrainJob("a", waitingSince(10))
	f := newFixture(t, job)
	js := builders.JobSetOf(job, upToDate(job), builders.Jobs(builders.NotStarted("node")))
	js.UID = "uid-of-jobset"
	cm := snapshotOf(t, job)
	job.Status.RuntimeSnapshot, job.Status.Nodes = runtimesnapshot.Reference(cm), ptr.To[int32](2)
	f.cached("trainjobs", job)
	if err := f.trainer.Tracker().Update(trainer.SchemeGroupVersion.WithResource("trainjobs"), job, job.Namespace); err != nil {
		t.Fatal(err)
	}
	f.cached("configmaps", cm)
	f.cached("jobsets", js)
	return f, js
}

// after has the clock stand so many seconds after the job began to wait, and the cache
// show what was written.
func (f *fixture) after(seconds int) {
	f.t.Helper()
	f.clock.SetTime(builders.At(10 + seconds))
	if _, err := f.sync(); err != nil {
		f.t.Fatal(err)
	}
	f.seesItsWrites()
}

func (f *fixture) obstacle() *trainer.Obstacle {
	f.t.Helper()
	job, err := f.trainer.TrainerV1alpha1().TrainJobs(theJob.Namespace).Get(f.t.Context(), theJob.Name, metav1.GetOptions{})
	if err != nil {
		f.t.Fatal(err)
	}
	return job.Status.Obstacle
}

// reads counts calls to the API server.
func (f *fixture) reads(verb, resource string) (n int) {
	for _, a := range f.core.Actions() {
		if a.Matches(verb, resource) {
			n++
		}
	}
	return n
}

func (f *fixture) onAPIServer(objects ...runtime.Object) {
	f.t.Helper()
	for _, object := range objects {
		if err := f.core.Tracker().Add(object); err != nil {
			f.t.Fatal(err)
		}
	}
}

const overQuota = `Error creating: pods "a-node-0-1-%s" is forbidden: exceeded quota: few, requested: pods=1, used: pods=0, limited: pods=0`

func TestTheRefusalOfPodsIsReportedAndStaysAfterItsEventsHaveExpired(t *testing.T) {
	f, js := waits(t)
	f.onAPIServer(childOf(js, "a-node-0", 10, 2, 0),
		eventAbout("Job", "a-node-0", "uid-of-a-node-0", "FailedCreate", fmt.Sprintf(overQuota, "abcde"), 11),
		eventAbout("Job", "a-node-0", "uid-of-an-earlier-one", "FailedCreate", "Error creating: of an earlier job", 12))
	f.after(1)
	if n := f.reads("list", "events"); n != 0 {
		t.Errorf("events were read %d times of a job that has just begun to wait", n)
	}
	f.after(6)
	const says = `waiting for job "node" to start: the pods of Job "a-node-0" are refused: pods "a-node-0-*" is forbidden: exceeded quota: few, requested: pods=1, used: pods=0, limited: pods=0` + refusedRemedy
	if _, message := f.pending(); message != says {
		t.Errorf("the message is %q, want %q", message, says)
	}
	if event := <-f.events.Events; !strings.HasPrefix(event, `Warning PodsRefused the pods of Job "a-node-0" are refused: `) {
		t.Errorf("event %q", event)
	}

	written := len(f.writes())
	if err := f.core.Tracker().Delete(corev1.SchemeGroupVersion.WithResource("events"), builders.Namespace, "a-node-0.11"); err != nil {
		t.Fatal(err)
	}
	for second := 10; second < 4000; second += 40 {
		f.after(second)
	}
	// The same in other words is no news either, if only the pod's name differs.
	f.onAPIServer(eventAbout("Job", "a-node-0", "uid-of-a-node-0", "FailedCreate", fmt.Sprintf(overQuota, "vwxyz"), 4000))
	f.after(4100)
	if _, message := f.pending(); message != says {
		t.Errorf("an hour later the message is %q", message)
	}
	if more := f.writes()[written:]; len(more) > 0 || len(f.events.Events) > 0 {
		t.Errorf("%v and %d events while nothing was new", more, len(f.events.Events))
	}

	if err := f.core.Tracker().Update(batchv1.SchemeGroupVersion.WithResource("jobs"), childOf(js, "a-node-0", 10, 2, 2), builders.Namespace); err != nil {
		t.Fatal(err)
	}
	f.after(4200)
	if _, message := f.pending(); strings.Contains(message, "quota") || f.obstacle() != nil {
		t.Errorf("the pods are there, and the message is still %q, the obstacle %v", message, f.obstacle())
	}
}

// A quota may have become smaller while the job was suspended.
func TestTheRefusalOfAJobThatIsMadeAnewIsReported(t *testing.T) {
	f, js := waits(t)
	for _, change := range []builders.JobSetOption{builders.HeldBack(true), withNodes(2), assumed("node"), marked("node")} {
		change(js)
	}
	f.live(js)
	f.onAPIServer(eventAbout("JobSet", js.Name, js.UID, "JobCreationFailed", `job "a-node-0" creation failed with error: exceeded quota: few`, 11))
	f.after(1)
	f.after(7)
	if _, message := f.pending(); !strings.Contains(message, `job "a-node-0" creation failed with error: exceeded quota: few`) {
		t.Errorf("the message is %q", message)
	}
	f.wantNote("no Job was made", "node")
}

func TestEventsOfANamespaceAreReadOnceForAllItsJobs(t *testing.T) {
	f, _ := waits(t)
	for i := range 50 {
		job := builders.TrainJob(fmt.Sprint("job-", i), waitingSince(10))
		js := builders.JobSetOf(job, upToDate(job), builders.Jobs(builders.NotStarted("node")))
		f.cached("trainjobs", job)
		f.cached("jobsets", js)
		f.clock.SetTime(builders.At(20))
		if _, err := f.controller.sync(t.Context(), cache.MetaObjectToName(job)); err != nil && !strings.Contains(err.Error(), "not found") {
			t.Fatal(err) // it is in the cache alone
		}
	}
	if events, jobs := f.reads("list", "events"), f.reads("list", "jobs"); events != 3 || jobs != 0 {
		t.Errorf("events were listed %d times and Jobs %d times, want one reading of the three kinds of events, and no Jobs where nothing was refused", events, jobs)
	}
}

func TestEventsThatCannotBeReadHoldNothingUp(t *testing.T) {
	f, _ := waits(t)
	f.core.PrependReactor("list", "events", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, errors.New("not for you")
	})
	f.after(6)
	f.after(7)
	if n := f.reads("list", "events"); n != 3 {
		t.Errorf("events were asked for %d times, want one reading", n)
	}
}

func TestAReadingIsBounded(t *testing.T) {
	f, _ := waits(t)
	f.core.PrependReactor("list", "events", func(clienttesting.Action) (bool, runtime.Object, error) {
		page := &corev1.EventList{ListMeta: metav1.ListMeta{Continue: "more"}}
		for i := range eventsPerPage {
			page.Items = append(page.Items, *eventAbout("Job", "x-node-0", types.UID(fmt.Sprint(i)), "FailedCreate", strings.Repeat("x", 1024), 11))
		}
		return true, page, nil
	})
	f.after(6)
	if n := f.reads("list", "events"); n != 3*maxEventPages {
		t.Errorf("%d pages were read, want %d of each kind", n, maxEventPages)
	}
	for _, refused := range f.controller.refusals.read[builders.Namespace].found.jobs["x-node"] {
		if len(refused.message) > 900 {
			t.Fatalf("a message of %d bytes is kept", len(refused.message))
		}
	}
	f.clock.Step(2 * eventsTTL)
	f.controller.refusals.cachedEvents("another")
	if n := len(f.controller.refusals.read); n != 1 {
		t.Errorf("%d namespaces are remembered after the first is of no use", n)
	}
}

func TestTheHolderOfASharedServiceIsNamed(t *testing.T) {
	spec := builders.TorchSpec()
	spec.Template.Spec.Network = &jobset.Network{Subdomain: "train"}
	for name, state := range map[string]struct {
		counters jobset.ReplicatedJobStatus
		says     string
	}{
		"while pods are waited for": {builders.NotStarted("node"), `waiting for job "node" to start: Service "train", by which the job's pods are to find one another, belongs to TrainJob "first"`},
		"while pods are ready":      {builders.Ready("node"), `all pods of job "node" are ready, but Service "train", by which the job's pods are to find one another, belongs to TrainJob "first"`},
	} {
		t.Run(name, func(t *testing.T) {
			f, js := waits(t)
			job := builders.TrainJob("a")
			cm, err := runtimesnapshot.Encode(job, runtimesnapshot.FromClusterTrainingRuntime(builders.ClusterTrainingRuntime("torch", spec)))
			if err != nil {
				t.Fatal(err)
			}
			cm.UID = "snapshot-uid"
			js.Status.ReplicatedJobsStatus = []jobset.ReplicatedJobStatus{state.counters}
			holder := builders.TrainJob("first", builders.UID("uid-of-first"))
			first := builders.JobSetOf(holder)
			first.UID = "uid-of-first-jobset"
			f.cached("jobsets", js, first)
			f.cached("configmaps", cm)
			f.cachedWithDigest(cm)
			f.onAPIServer(&corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: builders.Namespace, Name: "train",
				OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(first, jobset.SchemeGroupVersion.WithKind("JobSet"))}}})
			f.after(1) // Running, where the pods are
			f.after(10)
			if message := f.job().Status.Message; !strings.HasPrefix(message, state.says) {
				t.Errorf("the message is %q, want %q", message, state.says)
			}
			written := len(f.writes())
			f.after(100)
			if more := f.writes()[written:]; len(more) > 0 {
				t.Errorf("%v while nothing was new", more)
			}
			if err := f.core.Tracker().Update(corev1.SchemeGroupVersion.WithResource("services"), &corev1.Service{ObjectMeta: metav1.ObjectMeta{
				Namespace: builders.Namespace, Name: "train", OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(js, jobset.SchemeGroupVersion.WithKind("JobSet"))}}}, builders.Namespace); err != nil {
				t.Fatal(err)
			}
			f.after(200)
			if message := f.job().Status.Message; strings.Contains(message, "first") {
				t.Errorf("the Service is the job's own, and the message still %q", message)
			}
			looked := f.reads("get", "services")
			f.after(400)
			if n := f.reads("get", "services"); n != looked {
				t.Error("the Service was looked at again after it was found to be the job's own")
			}
		})
	}
}

// cachedWithDigest has the job know the snapshot.
func (f *fixture) cachedWithDigest(cm *corev1.ConfigMap) {
	f.t.Helper()
	job := f.job()
	job.Status.RuntimeSnapshot = runtimesnapshot.Reference(cm)
	if err := f.trainer.Tracker().Update(trainer.SchemeGroupVersion.WithResource("trainjobs"), job, job.Namespace); err != nil {
		f.t.Fatal(err)
	}
	f.cached("trainjobs", job)
}

func (f *fixture) job() *trainer.TrainJob {
	f.t.Helper()
	job, err := f.trainer.TrainerV1alpha1().TrainJobs(theJob.Namespace).Get(f.t.Context(), theJob.Name, metav1.GetOptions{})
	if err != nil {
		f.t.Fatal(err)
	}
	return job
}

func TestJudgeRefusals(t *testing.T) {
	js := builders.JobSetOf(builders.TrainJob("a"))
	js.UID = "uid-of-jobset"
	refused := func(uid, message string, second int) refusal {
		return refusal{uid: types.UID(uid), reason: "JobCreationFailed", message: message, at: builders.At(second)}
	}
	ofJobSet := refused("uid-of-jobset", "job \"b\" failed\njob \"a\" failed", 20)
	kept := func(kind, name string, second int) *trainer.Obstacle {
		return &trainer.Obstacle{Kind: kind, Name: name, Message: "kept", Time: metav1.NewTime(builders.At(second))}
	}
	for name, tc := range map[string]struct {
		kept     *trainer.Obstacle
		ofJobSet *refusal
		ofJobs   map[types.UID]refusal
		children []batchv1.Job
		want     string
	}{
		"nothing is refused":            {children: []batchv1.Job{*childOf(js, "a-node-0", 1, 1, 0)}},
		"the JobSet may not create":     {ofJobSet: &ofJobSet, want: `JobSet a: JobSet "a" cannot create what it needs (JobCreationFailed): job "a" failed (and 1 more)` + refusedRemedy},
		"nor beside Jobs it has":        {ofJobSet: &ofJobSet, children: []batchv1.Job{*childOf(js, "a-node-0", 19, 1, 1)}, want: `JobSet a: JobSet "a" cannot create what it needs (JobCreationFailed): job "a" failed (and 1 more)` + refusedRemedy},
		"but has since":                 {ofJobSet: &ofJobSet, children: []batchv1.Job{*childOf(js, "a-node-0", 21, 1, 1)}},
		"that is kept":                  {kept: kept(trainer.ObstacleJobSet, "a", 20), want: "JobSet a: kept"},
		"until there is a Job":          {kept: kept(trainer.ObstacleJobSet, "a", 20), children: []batchv1.Job{*childOf(js, "a-node-0", 21, 1, 0)}},
		"a Job that has its pods":       {ofJobs: map[types.UID]refusal{"uid-of-a-node-0": refused("", "no", 20)}, children: []batchv1.Job{*childOf(js, "a-node-0", 1, 2, 2)}},
		"a Job that has some":           {ofJobs: map[types.UID]refusal{"uid-of-a-node-0": refused("", "no", 20)}, children: []batchv1.Job{*childOf(js, "a-node-0", 1, 2, 1)}, want: `Job a-node-0: the pods of Job "a-node-0" are refused: no` + refusedRemedy},
		"the first by name":             {ofJobs: map[types.UID]refusal{"uid-of-a-node-0": refused("", "no", 20), "uid-of-a-node-1": refused("", "nor", 30)}, children: []batchv1.Job{*childOf(js, "a-node-1", 1, 2, 1), *childOf(js, "a-node-0", 1, 2, 1)}, want: `Job a-node-0: the pods of Job "a-node-0" are refused: no` + refusedRemedy},
		"another Job of that name":      {ofJobs: map[types.UID]refusal{"earlier": refused("", "no", 20)}, children: []batchv1.Job{*childOf(js, "a-node-0", 1, 2, 0)}},
		"that of a Job is kept":         {kept: kept(trainer.ObstacleJob, "a-node-0", 20), children: []batchv1.Job{*childOf(js, "a-node-0", 1, 2, 0)}, want: "Job a-node-0: kept"},
		"until it has its pods":         {kept: kept(trainer.ObstacleJob, "a-node-0", 20), children: []batchv1.Job{*childOf(js, "a-node-0", 1, 2, 2)}},
		"or is gone":                    {kept: kept(trainer.ObstacleJob, "a-node-0", 20)},
		"other words replace what kept": {kept: kept(trainer.ObstacleJob, "a-node-0", 20), ofJobs: map[types.UID]refusal{"uid-of-a-node-0": refused("", "no", 30)}, children: []batchv1.Job{*childOf(js, "a-node-0", 1, 2, 0)}, want: `Job a-node-0: the pods of Job "a-node-0" are refused: no` + refusedRemedy},
	} {
		t.Run(name, func(t *testing.T) {
			got := ""
			if o := currentRefusal("a", tc.kept, tc.ofJobSet, tc.ofJobs, tc.children); o != nil {
				got = fmt.Sprintf("%s %s: %s", o.Kind, o.Name, o.Message)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("obstacle (-want +got):\n%s", diff)
			}
		})
	}
}

func TestLooksBecomeRarer(t *testing.T) {
	job := builders.TrainJob("a", waitingSince(0))
	for name, tc := range map[string]struct {
		last, now int // -1 is never
		want      time.Duration
	}{
		"not at once":                  {-1, 1, 4 * time.Second},
		"after some seconds":           {-1, 5, 0},
		"again":                        {5, 6, 4 * time.Second},
		"later":                        {30, 31, 29 * time.Second},
		"once a minute in the end":     {5000, 5001, 59 * time.Second},
		"a clock that was put back":    {5000, 30, time.Minute},
		"after a restart, if it lasts": {-1, 5000, 0},
	} {
		last := time.Time{}
		if tc.last >= 0 {
			last = builders.At(tc.last)
		}
		if got := trainjob.NextObstacleCheck(job, last, builders.At(tc.now), time.Minute); got != tc.want {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}
