package validation

import (
	"slices"
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/util/builders"
)

func sdkScript(function string) string {
	return "\nread -r -d '' SCRIPT << EOM\n" + function + "\nEOM\nprintf \"%s\" \"$SCRIPT\" > a.py\ntorchrun a.py"
}

func reviewCommand(runtime *runtimesnapshot.Runtime, command []string, args ...string) Review {
	return reviewExample(nil, builders.TrainJob("a", builders.Trainer(trainer.Trainer{Command: command, Args: args})), runtime)
}

func argumentRules() []ruleCase {
	withArgument := func(length int) Review {
		return reviewCommand(torch(), []string{"torchrun"}, "a.py", strings.Repeat("x", length))
	}
	return []ruleCase{{"each argument is shorter than 128 KiB", noCRDCheck, "the pods fail", withArgument(131_071), withArgument(131_072)}}
}

func argumentWarningRules() []ruleCase {
	withBackslashes := func(rest string) Review {
		return reviewCommand(torch(), []string{"bash", "-c", sdkScript(strings.Repeat(`\\`, 50_000) + rest)})
	}
	return []ruleCase{{
		"a function from the SDK still fits in an argument when it is escaped", noCRDCheck, "the shell interprets it",
		withBackslashes(""), withBackslashes("$HOME"),
	}}
}

func TestArgumentLength(t *testing.T) {
	long := strings.Repeat("x", 140_000)
	flux := runtimeWithPolicy(trainer.MLPolicySource{Flux: &trainer.FluxMLPolicySource{}})
	longCheck := torch(withInitContainer("check"), func(spec *trainer.TrainingRuntimeSpec) {
		getPodSpec(spec, "node").InitContainers[0].Args = []string{long}
	})

	for name, tc := range map[string]struct {
		review Review
		want   string
	}{
		"a function":           {reviewCommand(torch(), []string{"bash", "-c", sdkScript(long)}), "spec.trainer.command[2]: "},
		"behind a wrapper":     {reviewCommand(flux, []string{"train", long}), "spec.trainer.command[1]: "},
		"from the runtime":     {reviewCommand(longCheck, []string{"torchrun", "a.py"}), "initContainers[check].args: "},
		"escaped dollar signs": {reviewCommand(torch(), []string{"torchrun", "a.py", strings.Repeat("$$", 70_000)}), ""},
	} {
		t.Run(name, func(t *testing.T) {
			got := messages(tc.review)
			if tc.want == "" {
				expectValid(t, "create", tc.review)
			} else if len(got) != 1 || !strings.Contains(got[0], tc.want) || !strings.Contains(got[0], "limit of 131071") {
				t.Errorf("got %q, want one error with %q and the limit", got, tc.want)
			}
		})
	}

	t.Run("an existing TrainJob", func(t *testing.T) {
		expectResumable(t, builders.TrainJob("a", builders.Trainer(trainer.Trainer{Command: []string{"torchrun", long}})), torch())
	})
}

// expectResumable checks that a stored TrainJob can be queued, and then be resumed with a patch, as Kueue does.
func expectResumable(t *testing.T, job *trainer.TrainJob, runtime *runtimesnapshot.Runtime) {
	t.Helper()
	job.Spec.Suspend = new(true)
	queued := job.DeepCopy()
	queued.Labels = map[string]string{trainer.LabelKueueQueueName: "q"}
	expectValid(t, "queue", ValidateUpdate(job, queued, runtime))

	resumed := queued.DeepCopy()
	resumed.Spec.Suspend = new(false)
	resumed.Spec.RuntimePatches = makeTrainJob(podPatchYAML("node", `{nodeSelector: {pool: a}}`)).Spec.RuntimePatches
	expectValid(t, "resume", ValidateUpdate(queued, resumed, runtime))
	if objects, errs := renderAndValidate(resumed, runtime); objects == nil {
		t.Errorf("the controller cannot render the TrainJob: %v", errs)
	}
}

// BenchmarkSDKFunctions validates the longest functions that a TrainJob can have.
func BenchmarkSDKFunctions(b *testing.B) {
	for _, unit := range []string{"$(a)", "$a", "`", "${A-$a}", "${A-"} {
		scripts := slices.Repeat([]string{sdkScript(strings.Repeat(unit, 128_000/len(unit)))}, 7)
		b.Run(unit, func(b *testing.B) {
			for b.Loop() {
				reviewCommand(torch(), slices.Concat([]string{"bash", "-c"}, scripts))
			}
		})
	}
}
