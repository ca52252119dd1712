package snapshot

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/klog/v2/ktesting"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/validation"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

const findingsLogLine = "TrainJob may be misconfigured"

// syncWithoutWebhook creates the snapshot of a TrainJob, and returns the log.
func (f *fixture) syncWithoutWebhook(job *trainer.TrainJob) string {
	f.T.Helper()
	f.c.validate = true
	f.Set(job)

	logger := ktesting.NewLogger(ktesting.NopTL{}, ktesting.NewConfig(ktesting.BufferLogs(true)))
	_, err := f.c.syncHandler(klog.NewContext(f.T.Context(), logger), cache.MetaObjectToName(job))
	f.Must(err)

	return logger.GetSink().(ktesting.Underlier).GetBuffer().String()
}

func TestFindings(t *testing.T) {
	torchrun := []string{"torchrun", "train.py"}
	shortTTL := builders.TTL(30)

	for name, tc := range map[string]struct {
		trainer trainer.Trainer
		// unlabeled removes the runtime's trainer label.
		unlabeled bool
		ttl       int32
		want      string
	}{
		"python on two nodes": {
			trainer: trainer.Trainer{NumNodes: new(int32(2)), Command: []string{"python", "train.py"}},
			want:    "spec.trainer.command: ",
		},
		"a runtime without the trainer label": {trainer: trainer.Trainer{NumNodes: new(int32(4))}, unlabeled: true, want: "spec.runtimeRef.name: "},
		"no nodes":                            {trainer: trainer.Trainer{NumNodes: new(int32(0)), Command: torchrun}, want: "spec.trainer.numNodes: "},
		"a short TTL":                         {trainer: trainer.Trainer{Command: torchrun}, ttl: 30, want: "spec.ttlSecondsAfterFinished: "},
		"a reserved environment variable": {
			trainer: trainer.Trainer{Command: torchrun, Env: []corev1.EnvVar{{Name: "PET_NNODES", Value: "3"}}},
			want:    "spec.trainer.env[0].name: Forbidden: PET_NNODES is reserved",
		},
	} {
		runWithFixture(t, name, func(t *testing.T, f *fixture) {
			runtime := torch.DeepCopy()
			if tc.unlabeled {
				runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Labels = nil
			}
			f.Set(runtime)
			job := builders.TrainJob("a", builders.Trainer(tc.trainer))
			if tc.ttl > 0 {
				builders.TTL(tc.ttl)(job)
			}

			_, line, _ := strings.Cut(f.syncWithoutWebhook(job), findingsLogLine)
			ct.ExpectContains(t, line, tc.want)
			ct.Expect(t, "the line has the reason for the snapshot", false, strings.Contains(line, "SnapshotMissing"))
			f.ExpectRequests(getRuntime, create)
			f.ExpectEvents("Warning ValidationWarning " + tc.want)
		})
	}

	for name, opts := range map[string][]builders.TrainJobOption{
		"a clean TrainJob":     {builders.Trainer(trainer.Trainer{Command: torchrun})},
		"a recreated snapshot": {shortTTL, withRecordedSnapshot},
		"a migrated TrainJob":  {shortTTL, func(job *trainer.TrainJob) { job.Status.JobsStatus = []trainer.JobStatus{{Name: "node", Active: 1}} }},
		"a large TrainJob":     {shortTTL, builders.Trainer(trainer.Trainer{Args: []string{strings.Repeat("x", maxValidatedBytes)}})},
	} {
		runWithFixture(t, "reports nothing for "+name, func(t *testing.T, f *fixture) {
			f.Set(torch)
			log := f.syncWithoutWebhook(builders.TrainJob("a", opts...))
			if f.snapshot() == nil || strings.Contains(log, findingsLogLine) {
				t.Errorf("want a snapshot and no findings, and got the log:\n%s", log)
			}
			f.ExpectEvents()
		})
	}

	runWithFixture(t, "keeps the first findings in a long event", func(t *testing.T, f *fixture) {
		env := slices.Repeat([]corev1.EnvVar{{Name: "PET_NNODES", Value: "3"}}, 20)
		f.Set(torch)
		f.syncWithoutWebhook(builders.TrainJob("a", builders.Trainer(trainer.Trainer{Command: torchrun, Env: env})))
		ct.ExpectContains(t, f.Events()[0], "env[0].name", "env[1].name", "env[2].name", "env[3].name", "env[4].name")
	})

	runWithFixture(t, "reports nothing if the webhook runs", func(_ *testing.T, f *fixture) {
		f.Set(torch, builders.TrainJob("a", shortTTL))
		f.expectSnapshotCreated(getRuntime, create)
		f.ExpectEvents()
	})

	runWithFixture(t, "logs the findings of a sweep, but limits their events", func(t *testing.T, f *fixture) {
		f.Set(torch)
		submit := func(from, to int) int {
			for i := from; i < to; i++ {
				ct.ExpectContains(t, f.syncWithoutWebhook(builders.TrainJob(fmt.Sprint("a", i), shortTTL)), findingsLogLine)
			}
			return len(f.Events())
		}

		ct.Expect(t, "events of a burst", findingsBurst, submit(0, 60))
		f.Step(2 * time.Second)
		ct.Expect(t, "events two seconds later", 2*findingsQPS, submit(60, 65))
	})
}

func TestFindingsRevealNoSecret(t *testing.T) {
	token := "hf_" + strings.Repeat("s", 34)
	got := describeFindings(validation.Review{
		Errors: field.ErrorList{field.Invalid(field.NewPath("env"), "private", "must be\nunset")},
		// The limit falls into the token.
		Warnings: []string{strings.Repeat("x", maxFindingsBytes-60) + " " + token + " " + strings.Repeat("x", 100)},
	})

	if !strings.HasPrefix(got, "env: Invalid value: must be unset. x") || strings.Contains(got, "hf_") || len(got) > maxFindingsBytes {
		t.Errorf("got %q, want one limited line without the value and the token", got)
	}
}
