package jobset

import (
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

func TestSlowGarbageCollection(t *testing.T) {
	// warningsAfter runs the controller for some time, and returns the number of new warnings.
	warningsAfter := func(f *fixture, d time.Duration) int {
		f.Step(d)
		return len(slices.DeleteFunc(f.Events(), func(event string) bool {
			return !strings.HasPrefix(event, "Warning GarbageCollectionDelayed") || !strings.Contains(event, "garbage collector")
		}))
	}
	deleteJob := func(f *fixture) {
		f.Set(builders.Job(f.jobSet(), "node", func(job *batchv1.Job) { job.DeletionTimestamp = new(metav1.NewTime(f.Clock.Now())) }))
	}

	for name, remove := range map[string]func(*fixture){
		"the JobSet is gone":                   func(f *fixture) { f.Delete(f.jobSet()) },
		"the Job is deleted in the foreground": deleteJob,
	} {
		runWithFixture(t, "warns once if "+name, func(t *testing.T, f *fixture) {
			f.setupTraining()
			f.start()
			remove(f)
			ct.Expect(t, "warnings in the first minute", 0, warningsAfter(f, time.Minute-time.Second))
			ct.Expect(t, "warnings after a minute", 1, warningsAfter(f, time.Second))

			f.editJob(builders.Generation(2))
			ct.Expect(t, "later warnings", 0, warningsAfter(f, time.Hour))
		})
	}

	runWithFixture(t, "names a finalizer that keeps the JobSet", func(t *testing.T, f *fixture) {
		f.setupTraining()
		f.start()
		f.editJobSet(func(js *jobset.JobSet) {
			js.DeletionTimestamp = new(metav1.NewTime(f.Clock.Now()))
			js.Finalizers = []string{"example.com/audit"}
		})
		f.Step(time.Minute)
		ct.ExpectContains(t, strings.Join(f.Events(), "\n"), `remove the finalizer "example.com/audit"`)
	})

	runWithFixture(t, "does not warn of pods that use their grace period", func(t *testing.T, f *fixture) {
		f.setupTraining()
		f.start()
		js := f.jobSet()
		deleteJob(f)
		terminating := builders.MarkTerminating(f.Clock.Now().Add(5 * time.Minute))
		f.Set(builders.Pod(js, "p0", terminating), builders.Pod(js, "p1", terminating))
		ct.Expect(t, "warnings", 0, warningsAfter(f, 2*time.Minute))
	})

	runWithFixture(t, "does not warn of a healthy TrainJob", func(t *testing.T, f *fixture) {
		f.setupTraining()
		f.start()
		ct.Expect(t, "warnings", 0, warningsAfter(f, 2*time.Minute))
	})
}
