package jobset

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/builders"
)

const scaleRetryDelay = 5 * time.Minute

func elasticRuntime(spec *trainer.TrainingRuntimeSpec) {
	spec.MLPolicy.Torch.ElasticPolicy = &trainer.ElasticPolicy{MinNodes: 2, MaxNodes: 4}
}

// elasticJob has two nodes and asks for so many.
func elasticJob(t *testing.T, asks int32, opts ...builders.JobOption) *trainer.TrainJob {
	t.Helper()
	job := builders.TrainJob("a", append([]builders.JobOption{builders.Trainer(trainer.Trainer{NumNodes: &asks}), started}, opts...)...)
	job.Status.Nodes = ptr.To[int32](2)
	job.Status.Elastic = &trainer.ElasticStatus{MinNodes: 2, MaxNodes: 4, Selector: "a=b"}
	job.Status.State, job.Status.Lifecycle = trainer.TrainJobRunning, &trainer.LifecycleLimits{}
	job.Status.RuntimeSnapshot = runtimesnapshot.Reference(snapshotOf(t, job, elasticRuntime))
	return job
}

// withNodes is the trainer's part of a JobSet.
func withNodes(nodes int32) builders.JobSetOption {
	return func(js *jobset.JobSet) {
		js.Spec.ReplicatedJobs = []jobset.ReplicatedJob{builders.ReplicatedJob("first", "", "c"), builders.ReplicatedJob("node", trainer.StepTrainer, "node")}
		node := &js.Spec.ReplicatedJobs[1].Template.Spec
		node.Parallelism, node.Completions = &nodes, ptr.To(nodes)
	}
}

var ofAQueue builders.JobOption = func(job *trainer.TrainJob) { job.Labels = map[string]string{"kueue.x-k8s.io/queue-name": "q"} }

func TestDecideAboutNodes(t *testing.T) {
	suspended, held, running := builders.Suspended(true), builders.HeldBack(true), builders.HeldBack(false)
	cases := map[string]struct {
		asks       int32
		job        []builders.JobOption
		jobSet     builders.JobSetOption
		unscalable bool
		want       action
	}{
		"another number, of a job that runs":            {4, nil, running, false, scale},
		"the same number":                               {2, nil, running, false, keep},
		"a number beyond the bounds":                    {5, nil, running, false, keep},
		"a number that was refused":                     {4, nil, running, true, keep},
		"another number, of a job a queue has admitted": {4, []builders.JobOption{ofAQueue}, running, false, keep},
		"a suspension comes first":                      {4, []builders.JobOption{suspended}, running, false, suspend},
		"in suspension there is time":                   {4, []builders.JobOption{suspended}, held, false, keep},
		"before it is resumed":                          {4, nil, held, false, scale},
		"before a queue's job is resumed":               {4, []builders.JobOption{ofAQueue}, held, false, scale},
		"resumed as it is if that was refused":          {4, nil, held, true, resume},
		"of a job that is deleted":                      {4, []builders.JobOption{beingDeleted}, running, false, keep},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			job := elasticJob(t, tc.asks, tc.job...)
			seen := observation{jobSet: builders.JobSetOf(job, tc.jobSet, upToDate(job)), snapshot: snapshotOf(t, job, elasticRuntime), unscalable: tc.unscalable}
			if got := decide(job, seen); got.action != tc.want {
				t.Errorf("got %v, want %v", got.action, tc.want)
			}
		})
	}
}

// elasticFixture has a job that runs on two nodes and asks for so many.
func elasticFixture(t *testing.T, asks int32, opts ...builders.JobOption) *fixture {
	t.Helper()
	job := elasticJob(t, asks, opts...)
	f := newFixture(t, job)
	js := builders.JobSetOf(job, builders.HeldBack(false), upToDate(job), withNodes(2), builders.Jobs(builders.Ready("node")))
	f.live(js)
	f.cached("jobsets", js)
	f.cached("configmaps", snapshotOf(t, job, elasticRuntime))
	return f
}

func (f *fixture) elastic() (nodes int32, message string) {
	f.t.Helper()
	job, err := f.trainer.TrainerV1alpha1().TrainJobs(theJob.Namespace).Get(f.t.Context(), theJob.Name, metav1.GetOptions{})
	if err != nil {
		f.t.Fatal(err)
	}
	return ptr.Deref(job.Status.Nodes, 0), job.Status.Elastic.Message
}

func TestSyncScalesBothNumbersInOneWrite(t *testing.T) {
	f := elasticFixture(t, 4)
	if _, err := f.sync(); err != nil {
		t.Fatal(err)
	}
	f.wantWrites("patch jobsets", "patch trainjobs/status")
	js, err := f.jobSet.JobsetV1alpha2().JobSets(theJob.Namespace).Get(t.Context(), theJob.Name, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []int32{1, 4} {
		job := js.Spec.ReplicatedJobs[i].Template.Spec
		if ptr.Deref(job.Parallelism, 1) != want || ptr.Deref(job.Completions, 1) != want {
			t.Errorf("job %d has parallelism %v and completions %v, want %d", i, job.Parallelism, job.Completions, want)
		}
	}
	if nodes, message := f.elastic(); nodes != 4 || message != "" {
		t.Errorf("the status says %d nodes: %s", nodes, message)
	}
	if event := <-f.events.Events; event != "Normal Scaled the job has 4 nodes, and had 2" {
		t.Errorf("event %q", event)
	}
	f.seesItsWrites()
	if _, err := f.sync(); err != nil {
		t.Fatal(err)
	}
	f.wantWrites("patch jobsets", "patch trainjobs/status")
}

// Fewer nodes end pods: that is not done on what a cache says.
func TestSyncScalesNoJobThatHasAskedForOtherNodesSince(t *testing.T) {
	for name, change := range map[string]func(*trainer.TrainJob){
		"it has asked for more again":     func(job *trainer.TrainJob) { job.Generation, job.Spec.Trainer.NumNodes = 9, ptr.To[int32](4) },
		"it is another one of the name":   func(job *trainer.TrainJob) { job.UID = "newer" },
		"it has been suspended meanwhile": func(job *trainer.TrainJob) { job.Generation, job.Spec.Suspend = 9, ptr.To(true) },
	} {
		t.Run(name, func(t *testing.T) {
			f := elasticFixture(t, 3)
			job := elasticJob(t, 3)
			change(job)
			if err := f.trainer.Tracker().Update(trainer.SchemeGroupVersion.WithResource("trainjobs"), job, theJob.Namespace); err != nil {
				t.Fatal(err)
			}
			if _, err := f.sync(); err != nil {
				t.Fatal(err)
			}
			if slices.Contains(f.writes(), "patch jobsets") {
				t.Error("the JobSet was scaled on the word of the cache")
			}
		})
	}
}

func TestSyncSaysWhyNodesAreNotTakenAndTriesAgainRarely(t *testing.T) {
	f := elasticFixture(t, 4)
	f.refuse("patch", apierrors.NewForbidden(schema.GroupResource{Resource: "jobsets"}, "a", errors.New("field is immutable")))
	result, err := f.sync()
	if err != nil || result.After != scaleRetryDelay {
		t.Fatalf("got %v, %v, want another try after %v", result, err, scaleRetryDelay)
	}
	const want = "spec.trainer.numNodes is 4, and the job goes on with 2: JobSet does not take the change: "
	if nodes, message := f.elastic(); nodes != 2 || !strings.HasPrefix(message, want) {
		t.Errorf("the status says %d nodes: %s", nodes, message)
	}
	if event := <-f.events.Events; !strings.HasPrefix(event, "Warning ScalingRefused "+want) {
		t.Errorf("event %q", event)
	}
	f.seesItsWrites()
	f.clock.Step(time.Minute)
	if result, err := f.sync(); err != nil || result.After != scaleRetryDelay-time.Minute {
		t.Errorf("got %v, %v, want another try when the time is over", result, err)
	}
	f.wantWrites("patch jobsets", "patch trainjobs/status")
	f.jobSet.ReactionChain = f.jobSet.ReactionChain[1:] // the gate is on now
	f.clock.Step(scaleRetryDelay)
	if _, err := f.sync(); err != nil {
		t.Fatal(err)
	}
	if nodes, message := f.elastic(); nodes != 4 || message != "" {
		t.Errorf("the status says %d nodes: %s", nodes, message)
	}
}

func TestSyncLeavesTheNodesOfAJobAloneThatAQueueHasAdmitted(t *testing.T) {
	f := elasticFixture(t, 4, ofAQueue)
	for range 2 {
		if _, err := f.sync(); err != nil {
			t.Fatal(err)
		}
		f.seesItsWrites()
	}
	f.wantWrites("patch trainjobs/status")
	if nodes, message := f.elastic(); nodes != 2 || !strings.Contains(message, "the job's queue has admitted it with the nodes it has") {
		t.Errorf("the status says %d nodes: %s", nodes, message)
	}
	if len(f.events.Events) != 1 {
		t.Errorf("%d events, want one", len(f.events.Events))
	}
}

func TestSyncTakesBackWhatItSaidOfNodesThatAreAsAskedFor(t *testing.T) {
	f := elasticFixture(t, 2, func(job *trainer.TrainJob) {})
	job := elasticJob(t, 2)
	job.Status.Elastic.Message = "refused"
	f.cached("trainjobs", job)
	if err := f.trainer.Tracker().Update(trainer.SchemeGroupVersion.WithResource("trainjobs"), job, theJob.Namespace); err != nil {
		t.Fatal(err)
	}
	if _, err := f.sync(); err != nil {
		t.Fatal(err)
	}
	if _, message := f.elastic(); message != "" {
		t.Errorf("the status still says: %s", message)
	}
}

func TestSyncCountsTheNodesOfAnElasticJobThatWaitsForSome(t *testing.T) {
	job := elasticJob(t, 2)
	f := newFixture(t, job)
	js := builders.JobSetOf(job, builders.HeldBack(false), upToDate(job), withNodes(2), builders.Jobs(jobset.ReplicatedJobStatus{Name: "node", Active: 1}))
	f.live(js)
	f.cached("jobsets", js)
	f.cached("configmaps", snapshotOf(t, job, elasticRuntime))
	child := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: "a-node-0", Namespace: theJob.Namespace, Labels: map[string]string{"a": "b"},
		OwnerReferences: []metav1.OwnerReference{{Kind: "JobSet", Name: js.Name, UID: js.UID, Controller: ptr.To(true)}}}, Status: batchv1.JobStatus{Ready: ptr.To[int32](2)}}
	if err := f.core.Tracker().Add(child); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		result, err := f.sync()
		if err != nil || result.After > pollInterval || result.After == 0 {
			t.Fatalf("got %v, %v, want another count within %v", result, err, pollInterval)
		}
		f.seesItsWrites()
	}
	reads := 0
	for _, action := range f.core.Actions() {
		if action.Matches("list", "jobs") && strings.Contains(action.(clienttesting.ListAction).GetListRestrictions().Labels.String(), "a=b") {
			reads++
		}
	}
	if reads != 1 {
		t.Errorf("the nodes were counted %d times within %v, want once", reads, pollInterval)
	}
	got, err := f.trainer.TrainerV1alpha1().TrainJobs(theJob.Namespace).Get(t.Context(), theJob.Name, metav1.GetOptions{})
	if err != nil || got.Status.State != trainer.TrainJobRunning || !strings.HasPrefix(got.Status.Message, "2 training nodes are ready") {
		t.Errorf("the job is %s: %s (%v)", got.Status.State, got.Status.Message, err)
	}
}
