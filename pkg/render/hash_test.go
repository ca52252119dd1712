package render

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestPatchesHash(t *testing.T) {
	selector := func(manager, value string) trainer.RuntimePatch {
		patch := trainJob(withPodSpecPatch(trainer.PodSpecPatch{NodeSelector: map[string]string{"pool": value, "a": "1", "b": "1"}})).Spec.RuntimePatches[0]
		patch.Manager = manager
		return patch
	}
	timed := func(patch trainer.RuntimePatch) trainer.RuntimePatch {
		patch.Time = &metav1.Time{}
		return patch
	}
	type patches = []trainer.RuntimePatch
	empty := trainer.RuntimePatch{Manager: "kueue.x-k8s.io/manager", TrainingRuntimeSpec: &trainer.TrainingRuntimeSpecPatch{}}
	cases := map[string]struct {
		a, b patches
		same bool
	}{
		"nil and empty list":      {nil, patches{}, true},
		"nil and empty entries":   {nil, patches{empty, {Manager: "m"}}, true},
		"empty entry is ignored":  {patches{selector("a", "x")}, patches{empty, selector("a", "x")}, true},
		"different times":         {patches{selector("a", "x")}, patches{timed(selector("a", "x"))}, true},
		"nil and non-empty entry": {nil, patches{selector("a", "x")}, false},
		"different values":        {patches{selector("a", "x")}, patches{selector("a", "y")}, false},
		"different managers":      {patches{selector("a", "x")}, patches{selector("b", "x")}, false},
		"different order":         {patches{selector("a", "x"), selector("b", "y")}, patches{selector("b", "y"), selector("a", "x")}, false},
		"empty and nil node selector": {
			trainJob(withPodSpecPatch(trainer.PodSpecPatch{NodeSelector: map[string]string{}})).Spec.RuntimePatches,
			trainJob(withPodSpecPatch(trainer.PodSpecPatch{})).Spec.RuntimePatches, true},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			before := toJSON(t, tc.b)
			a, b := PatchesHash(tc.a), PatchesHash(tc.b)
			if (a == b) != tc.same {
				t.Errorf("got hashes %s and %s, want equal: %t", a, b, tc.same)
			}
			if diff := cmp.Diff(before, toJSON(t, tc.b)); diff != "" {
				t.Errorf("the patches were modified (-before +after):\n%s", diff)
			}
		})
	}
}

// TestPatchesHashStability detects changes to the hash, which is stored on JobSets. If a dependency
// update changes the hash, the controller updates every suspended JobSet after an upgrade.
func TestPatchesHashStability(t *testing.T) {
	job, _ := loadTestdata(t, "torch", "patches")
	const want = "bde6e1962f8f78e8892edb764fd996f8858abe494c665c89de1d6d4506e1b72e"
	if got := PatchesHash(job.Spec.RuntimePatches); got != want {
		t.Errorf("PatchesHash() = %s, want %s", got, want)
	}
}
