package jobset

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/builders"
)

func TestSyncWarnsOfAnEditedSnapshotOnce(t *testing.T) {
	job := builders.TrainJob("a")
	cm := snapshotOf(t, job)
	job.Status.RuntimeSnapshot = runtimesnapshot.Reference(cm)
	f := newFixture(t, job)
	f.cached("jobsets", builders.JobSetOf(job, upToDate(job)))
	for _, version := range []string{"1", "2"} {
		cm = cm.DeepCopy()
		cm.ResourceVersion, cm.Data[runtimesnapshot.DataKey] = version, "edited"
		f.cached("configmaps", cm)
		for range 3 {
			if _, err := f.sync(); err != nil {
				t.Fatal(err)
			}
		}
		if n := len(f.events.Events); n != 1 {
			t.Fatalf("%d events about version %s, want one", n, version)
		}
		if event := <-f.events.Events; !strings.HasPrefix(event, "Warning SnapshotInvalid ") {
			t.Errorf("event %q", event)
		}
	}
}

func TestSyncWarnsOnceOfPatchesThatAMissedSuspensionLeftOut(t *testing.T) {
	built := builders.TrainJob("a")
	patched := builders.Patches(trainer.RuntimePatch{Manager: "example.com/me", TrainingRuntimeSpec: &trainer.TrainingRuntimeSpecPatch{
		Template: &trainer.JobSetTemplatePatch{Metadata: &metav1.ObjectMeta{Labels: map[string]string{"team": "one"}}},
	}})
	cases := map[string]struct {
		job    *trainer.TrainJob
		jobSet *jobset.JobSet
		want   int
	}{
		"the job has other patches than its running JobSet": {builders.TrainJob("a", patched), builders.JobSetOf(built, upToDate(built)), 1},
		"they are the same":                {built, builders.JobSetOf(built, upToDate(built)), 0},
		"an older controller left no hash": {builders.TrainJob("a", patched), builders.JobSetOf(built), 0},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, tc.job)
			f.cached("jobsets", tc.jobSet)
			for range 3 {
				if _, err := f.sync(); err != nil {
					t.Fatal(err)
				}
			}
			warned := 0
			for len(f.events.Events) > 0 {
				if strings.HasPrefix(<-f.events.Events, "Warning PatchNotApplied ") {
					warned++
				}
			}
			if warned != tc.want {
				t.Errorf("%d warnings, want %d", warned, tc.want)
			}
		})
	}
}

func TestAWarningIsGivenAgainWhenItIsNews(t *testing.T) {
	c := newFixture(t, builders.TrainJob("a")).controller
	first, second := builders.TrainJob("a"), builders.TrainJob("a", builders.UID("second"))
	for i, step := range []struct {
		job         *trainer.TrainJob
		thing, what string
		want        bool
	}{
		{first, "patches", "", false},
		{first, "patches", "one", true},
		{first, "patches", "one", false},
		{first, "snapshot", "one", true},
		{first, "patches", "two", true},
		{first, "patches", "", false}, // it is right again
		{first, "patches", "two", true},
		{second, "patches", "two", true}, // another job of that name
		{second, "patches", "two", false},
	} {
		if got := c.shouldWarn(step.job, step.thing, step.what); got != step.want {
			t.Errorf("step %d: warned: %t, want %t", i+1, got, step.want)
		}
	}
}
