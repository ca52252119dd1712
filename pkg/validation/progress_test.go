package validation

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/util/builders"
)

func TestProgressDeadlineWarning(t *testing.T) {
	const cannotDetect = "detects only pods that are not ready and training code that stops reporting progress"
	for name, tc := range map[string]struct {
		seconds *int32
		hook    trainer.WorkerHookMode
		want    []string
	}{
		"unset":                  {},
		"300 seconds, with hook": {seconds: new(int32(300)), hook: trainer.WorkerHookEnabled},
		"299 seconds, with hook": {
			seconds: new(int32(299)),
			hook:    trainer.WorkerHookEnabled,
			want:    []string{"training is stopped if a torchrun worker waits in one collective"},
		},
		"300 seconds": {seconds: new(int32(300)), want: []string{cannotDetect}},
		"299 seconds": {seconds: new(int32(299)), want: []string{cannotDetect, "training is stopped if it stops reporting progress for 299 seconds"}},
	} {
		t.Run(name, func(t *testing.T) {
			job, spec := builders.TrainJob("a"), builders.TorchSpec()
			job.Spec.ProgressDeadlineSeconds = tc.seconds
			spec.RunPolicy = &trainer.RunPolicy{ProgressDeadlineSeconds: tc.seconds}
			spec.MLPolicy.Torch.WorkerHook = tc.hook
			for path, review := range map[string]Review{
				"spec":           ValidateCreate(job, &runtimesnapshot.Runtime{Spec: spec}),
				"spec.runPolicy": ValidateRuntime(&metav1.ObjectMeta{Name: "torch"}, &spec),
			} {
				matches := func(got, want string) bool { return strings.HasPrefix(got, path+".progressDeadlineSeconds: "+want) }
				if len(review.Errors) > 0 || !slices.EqualFunc(review.Warnings, tc.want, matches) {
					t.Errorf("%s: got errors %v and warnings %q, want only the warnings %q", path, review.Errors, review.Warnings, tc.want)
				}
			}
		})
	}
}

func TestRestoreProgressDeadline(t *testing.T) {
	job := makeTrainJob(`spec: {}`)
	warnings := DefaultTrainJob(makeTrainJob(`spec: {progressDeadlineSeconds: 600}`), job, now)
	if diff := cmp.Diff(new(int32(600)), job.Spec.ProgressDeadlineSeconds); diff != "" {
		t.Errorf("unexpected progressDeadlineSeconds (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"spec.progressDeadlineSeconds: restored to 600, because the field is immutable"}, warnings); diff != "" {
		t.Errorf("unexpected warnings (-want +got):\n%s", diff)
	}
}
