package trainjob

import (
	"errors"
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestTextsAreCutBetweenCharacters(t *testing.T) {
	long := "a" + strings.Repeat("ä", 500) + "z"
	for name, tc := range map[string]struct{ got, want string }{
		"a text that fits":   {Clip("äää", 6), "äää"},
		"a message":          {Clip("ääää", 6), "ä..."},
		"a value":            {ClipValue("ääää", 6), "ä…"},
		"no room at all":     {ClipValue("ääää", 1), "…"},
		"the first line":     {FirstLine("\n one\ntwo"), "one"},
		"without its middle": {Abridged(long), "a" + strings.Repeat("ä", 99) + " [...] " + strings.Repeat("ä", 299) + "z"},
		"a short refusal": {Refusal("JobSet", "a", errors.New("quota")),
			`JobSet "a" cannot be written: quota; remove the cause: it is tried again within a minute`},
	} {
		if tc.got != tc.want {
			t.Errorf("%s: %q, want %q", name, tc.got, tc.want)
		}
	}
}

func TestARuntimeIsDescribedByWhatIdentifiesIt(t *testing.T) {
	for want, ref := range map[string]trainer.RuntimeRef{
		`ClusterTrainingRuntime "r"`:           {},
		`TrainingRuntime "r" in namespace "n"`: {Kind: new("TrainingRuntime")},
		`Slurm.example.com "r"`:                {Kind: new("Slurm"), APIGroup: new("example.com")},
	} {
		job := &trainer.TrainJob{Spec: trainer.TrainJobSpec{RuntimeRef: ref}}
		job.Namespace = "n"
		if got := DescribeRuntime(job, "r"); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestClipRunesCountsCharacters(t *testing.T) {
	expect(t, "as long as allowed", "äöü", ClipRunes("äöü", 3))
	expect(t, "longer", "äö…", ClipRunes("äöüß", 3))
}
