package validation

import (
	"fmt"
	"math/rand"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/randfill"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/util/builders"
)

// input holds the arguments of all validation functions.
type input struct {
	Old, Job *trainer.TrainJob
	Runtime  *runtimesnapshot.Runtime
	Metadata *metav1.ObjectMeta
}

// randomInput returns a random input. Names are chosen from small sets, so that TrainJobs, patches
// and runtimes often match.
func randomInput(seed int64) *input {
	names := []string{"node", "launcher", "dataset-initializer", "model-initializer", "", "Ä=/"}
	steps := []string{trainer.StepTrainer, trainer.StepDatasetInitializer, trainer.StepModelInitializer, "other", ""}
	random := rand.New(rand.NewSource(seed))
	pick := func(list []string) string { return list[random.Intn(len(list))] }
	filler := randfill.NewWithSeed(seed).RandSource(random).NilChance(0.3).NumElements(0, 3).MaxDepth(24).Funcs(
		func(s *string, _ randfill.Continue) { *s = pick(names) },
		func(q *resource.Quantity, c randfill.Continue) {
			*q = resource.MustParse(fmt.Sprint(c.Int63n(1<<20)-1<<10, pick([]string{"", "m", "k", "Gi"})))
		},
		func(t *metav1.Time, c randfill.Continue) { *t = metav1.NewTime(time.Unix(c.Int63n(1<<32), 0)) },
		func(v *intstr.IntOrString, c randfill.Continue) { *v = intstr.FromInt32(c.Int31n(5) - 1) },
		func(*metav1.FieldsV1, randfill.Continue) {},
		func(n *int32, c randfill.Continue) { *n = c.Int31n(9) - 2 },
	)
	in := &input{}
	filler.Fill(in)
	if in.Job == nil {
		in.Job = builders.TrainJob("a")
	}
	if in.Old == nil || random.Intn(2) == 0 {
		in.Old = in.Job.DeepCopy() // An update with few changes.
		in.Old.Spec.Suspend = nil
		in.Old.Spec.RuntimePatches = nil
	}
	if in.Metadata == nil {
		in.Metadata = &metav1.ObjectMeta{}
	}
	if in.Runtime != nil {
		jobs := in.Runtime.Spec.Template.Spec.ReplicatedJobs
		for i := range jobs {
			jobs[i].Template.Labels = map[string]string{trainer.LabelAncestorStep: pick(steps)}
		}
		if len(jobs) > 0 && random.Intn(2) == 0 { // Use a valid runtime about half of the time.
			in.Runtime.Spec = builders.InitializerSpec()
			in.Job.DeletionTimestamp, in.Job.Status.Conditions, in.Old.Status.Conditions = nil, nil, nil
		}
	}
	return in
}

// checkInput runs every validation on an input, checks that each is deterministic and leaves the input
// unmodified, and returns the number of errors and warnings.
func checkInput(t *testing.T, in *input) (reported int) {
	t.Helper()
	before := in.deepCopy()
	reviews := func() []Review {
		all := []Review{
			ValidateCreate(in.Job, in.Runtime), ValidateCreate(in.Job, nil),
			ValidateUpdate(in.Old, in.Job, in.Runtime), ValidateUpdate(in.Old, in.Job, nil),
			ValidateExternal(nil, in.Job), ValidateExternal(in.Old, in.Job), ValidateUnsupported(nil, in.Job, nil), ValidateUnsupported(in.Old, in.Job, nil),
		}
		if in.Runtime != nil {
			all = append(all, ValidateRuntime(in.Metadata, &in.Runtime.Spec))
		}
		return all
	}
	first, second := reviews(), reviews()
	for i := range first {
		if diff := cmp.Diff(messages(first[i]), messages(second[i])); diff != "" {
			t.Errorf("validation result %d is not deterministic:\n%s", i, diff)
		}
		reported += len(first[i].Errors) + len(first[i].Warnings)
	}
	job := in.Job.DeepCopy()
	DefaultTrainJob(in.Old, job, now)
	twice := job.DeepCopy()
	DefaultTrainJob(in.Old, twice, now.Add(time.Second))
	if !equality.Semantic.DeepEqual(job, twice) {
		t.Errorf("defaulting is not idempotent:\n%s", cmp.Diff(job, twice))
	}
	DefaultTrainJob(nil, job, now)
	if !equality.Semantic.DeepEqual(before, in) {
		t.Errorf("unexpected change to the input (-want +got):\n%s", cmp.Diff(before, in))
	}
	same := in.Job.DeepCopy()
	expectValid(t, "no-op update", ValidateUpdate(in.Job, same, in.Runtime))
	return reported
}

func (in *input) deepCopy() *input {
	out := &input{Old: in.Old.DeepCopy(), Job: in.Job.DeepCopy(), Metadata: in.Metadata.DeepCopy()}
	if in.Runtime != nil {
		runtime := *in.Runtime
		runtime.Spec = *in.Runtime.Spec.DeepCopy()
		out.Runtime = &runtime
	}
	return out
}

func TestValidateRandomObjects(t *testing.T) {
	reported := 0
	for seed := range int64(150) {
		reported += checkInput(t, randomInput(seed))
		if t.Failed() {
			t.Fatalf("failed with seed %d", seed)
		}
	}
	if reported < 1000 {
		t.Errorf("got %d errors and warnings, want at least 1000: the random objects may no longer trigger the validation rules", reported)
	}
}

func FuzzReviews(f *testing.F) {
	for seed := range int64(10) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed int64) { checkInput(t, randomInput(seed)) })
}
