package validation

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
)

func TestProgressDeadlineWarning(t *testing.T) {
	for name, tc := range map[string]struct {
		seconds *int32
		warn    bool
	}{
		"unset":       {},
		"300 seconds": {seconds: new(int32(300))},
		"299 seconds": {seconds: new(int32(299)), warn: true},
	} {
		t.Run(name, func(t *testing.T) {
			job, spec := builders.TrainJob("a"), builders.TorchSpec()
			job.Spec.ProgressDeadlineSeconds, spec.RunPolicy = tc.seconds, &trainer.RunPolicy{ProgressDeadlineSeconds: tc.seconds}
			for path, review := range map[string]Review{"spec": reviewSpec(job), "spec.runPolicy": ValidateRuntime(&metav1.ObjectMeta{Name: "torch"}, &spec)} {
				var want []string
				if tc.warn {
					want = []string{path + ".progressDeadlineSeconds: training is stopped if it reports no progress for 299 seconds"}
				}
				if len(review.Errors) > 0 || !slices.EqualFunc(review.Warnings, want, strings.HasPrefix) {
					t.Errorf("got errors %v and warnings %q, want only the warnings %q", review.Errors, review.Warnings, want)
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
