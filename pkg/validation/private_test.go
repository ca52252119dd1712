package validation

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
)

// privateMessages returns the messages for a client that may not read the runtime, and checks that
// each is the full message except for omitted values.
func privateMessages(t *testing.T, old, job *trainer.TrainJob, runtime *runtimesnapshot.Runtime) []string {
	t.Helper()
	validate := func(runtime *runtimesnapshot.Runtime) Review {
		return validateChange(old, job, runtime).WithProgressChecks(old, job, runtime)
	}

	private := messages(WithoutRuntimeText(job, runtime, validate))
	full := messages(validate(runtime))
	if len(private) != len(full) {
		t.Fatalf("got %q, want as many messages as in %q", private, full)
	}
	for i := range full {
		pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(private[i]), omitted, `\S+`) + "$"
		if !regexp.MustCompile(pattern).MatchString(full[i]) {
			t.Errorf("got %q, want this message without its values: %q", private[i], full[i])
		}
	}

	return private
}

// If this test fails for a new rule, add the names that the rule looks for to standardRegexp.
func TestEveryRuleKeepsItsMessage(t *testing.T) {
	original := onExample
	defer func() { onExample = original }()

	checked := 0
	onExample = func(old, job *trainer.TrainJob, runtime *runtimesnapshot.Runtime) {
		if runtime != nil {
			checked += len(privateMessages(t, old, job, runtime))
		}
	}
	ruleSections()

	if checked < 100 {
		t.Errorf("checked %d messages, want those of all rules", checked)
	}
}

func TestRuntimeTextIsOmitted(t *testing.T) {
	node := func(spec *trainer.TrainingRuntimeSpec) *corev1.Container {
		return &getPodSpec(spec, "node").Containers[0]
	}
	withCommand := func(command ...string) specChange {
		return func(spec *trainer.TrainingRuntimeSpec) { node(spec).Command = command }
	}
	generalPurpose := torch(func(spec *trainer.TrainingRuntimeSpec) { node(spec).Image = "secret.example.com/torch:2.9" })
	generalPurpose.Metadata.Labels = map[string]string{trainer.LabelFramework: "torch"}
	renamed := func(spec *trainer.TrainingRuntimeSpec) { spec.Template.Spec.ReplicatedJobs[0].Name = "secret" }

	for name, tc := range map[string]struct {
		runtime *runtimesnapshot.Runtime
		job     string
		want    string
	}{
		"image": {runtime: generalPurpose, want: "the default command of image <omitted> runs"},
		"container": {
			runtime: torch(withInitContainer("secret"), withInitContainer("main")),
			job:     podPatchYAML("node", `{initContainers: [{name: typo}]}`),
			want:    `Not found: "typo": must be one of the runtime's initContainers (<omitted>, <omitted>); to fix`,
		},
		"name that is also a word of the message": {
			runtime: torch(func(spec *trainer.TrainingRuntimeSpec) { node(spec).Name = "main" }),
			want:    "(found: <omitted>): rename its main container",
		},
		"name that the TrainJob has": {
			runtime: torch(withVolume("secret"), withInitContainer("check")),
			job:     podPatchYAML("node", `{initContainers: [{name: check, volumeMounts: [{name: typo, mountPath: /d}]}]}`),
			want:    `Not found: "typo": must be one of the volumes of replicatedJob node (available: <omitted>)`,
		},
		"name in a pod name": {
			runtime: torch(renamed),
			job:     `metadata: {name: ` + strings.Repeat("a", 50) + `}`,
			want:    "must be no more than 46 characters, because the generated pod name <omitted> has 67 characters",
		},
		"name in a field path, and an invalid value": {
			runtime: torch(func(spec *trainer.TrainingRuntimeSpec) {
				node(spec).VolumeMounts = []corev1.VolumeMount{{Name: "secret", MountPath: "/secret"}}
			}, renamed),
			want: `replicatedJobs[<omitted>].template.spec.template.spec.containers[node].volumeMounts[0].name: Not found: "<omitted>"`,
		},
		"name that is cut short": {
			runtime: torch(withVolume(strings.Repeat("secret", 20))),
			job:     podPatchYAML("node", `{containers: [{name: node, volumeMounts: [{name: typo, mountPath: /d}]}]}`),
			want:    "(available: <omitted>)",
		},
		"queue": {
			runtime: torch(func(spec *trainer.TrainingRuntimeSpec) {
				spec.Template.ObjectMeta = metav1.ObjectMeta{Labels: map[string]string{trainer.LabelKueueQueueName: "secret"}}
			}),
			want: `set it to "<omitted>"`,
		},
		"resource":           {runtime: torch(withLimits("secret.example.com/npu", "2")), want: "because <omitted> is not counted as a GPU"},
		"script":             {runtime: torch(withCommand("/secret/secret.py")), want: "runs <omitted> without torchrun"},
		"script in Cyrillic": {runtime: torch(withCommand("секрет.py")), want: "runs <omitted> without torchrun"},
		"shell script":       {runtime: torch(withCommand("bash", "-c", "cd /secret && python3 secret.py")), want: "runs python3 without torchrun"},
		"command in one item": {
			runtime: torch(withCommand("secret --token=secret")),
			want:    `"<omitted> …" is used as the name of one executable`,
		},
		"option":          {runtime: torch(withCommand("torchrun", "--rdzv-id=$SECRET", "a.py")), want: "no shell expands the variable in --<omitted>"},
		"standard option": {runtime: torch(withCommand("torchrun", "--standalone", "secret.py")), want: "torchrun's --standalone gives"},
	} {
		t.Run(name, func(t *testing.T) {
			got := strings.Join(privateMessages(t, nil, makeTrainJob(tc.job), tc.runtime), "\n")
			if !strings.Contains(got, tc.want) || strings.Contains(strings.ToLower(got), "secret") {
				t.Errorf("got %q, want %q and nothing secret", got, tc.want)
			}
		})
	}
}

// A rule that looks for a private word has no finding for the scrambled runtime.
func TestFindingWithoutCounterpart(t *testing.T) {
	review := WithoutRuntimeText(makeTrainJob(), torch(withVolume("secret")), func(runtime *runtimesnapshot.Runtime) (review Review) {
		if name := getPodSpec(&runtime.Spec, "node").Volumes[0].Name; name == "secret" {
			review.Errors = append(review.Errors, invalidf(specPath, name, "is reserved"))
			review.warn(specPath, "%s is reserved", name)
		}
		return review
	})

	isWrong := func(message string) bool {
		return strings.Contains(message, "secret") || !strings.Contains(message, "kubectl trainjob render")
	}
	if got := messages(review); len(review.Errors) != 1 || len(got) != 2 || slices.ContainsFunc(got, isWrong) {
		t.Errorf("got %q, want a generic error and a generic warning", got)
	}
}
