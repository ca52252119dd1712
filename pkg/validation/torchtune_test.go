package validation

import (
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/util/builders"
)

const (
	// Kubeflow Trainer's runtimes have the first builder, and the bundled ones have the second.
	instructBuilder = "dataset=torchtune.datasets.instruct_dataset"
	alpacaBuilder   = "dataset=torchtune.datasets.alpaca_dataset"

	downloadsDataset = `spec: {initializer: {dataset: {storageUri: "hf://org/data"}}}`
)

func torchtuneRuntime(builder string) *runtimesnapshot.Runtime {
	runtime := makeRuntime(builders.InitializerSpec(), withOneNode, func(spec *trainer.TrainingRuntimeSpec) {
		getPodSpec(spec, "node").Containers[0].Command = strings.Fields("tune run full_finetune_distributed --config llama3_2/1B_full " +
			builder + " dataset.source=parquet dataset.data_dir=/workspace/dataset/data")
	})
	runtime.Metadata.Name = "torchtune-llama3.2-1b"
	return runtime
}

func tuneRun(args string) string {
	return `spec: {trainer: {command: [tune, run], args: [` + args + `]}}`
}

func torchtuneRules() []ruleCase {
	withArgs := func(args string) Review {
		return reviewExample(nil, makeTrainJob(downloadsDataset, tuneRun(args)), torchtuneRuntime(instructBuilder))
	}
	return []ruleCase{{
		"torchtune reads the downloaded dataset", noCRDCheck, "torchtune uses its sample dataset",
		withArgs(instructBuilder + ", dataset.source=json, dataset.data_dir=/workspace/dataset"), withArgs("epochs=1"),
	}}
}

func TestTorchtuneDataset(t *testing.T) {
	for _, tc := range []struct {
		builder  string
		job      string
		rejected bool
	}{
		{builder: instructBuilder, job: tuneRun(""), rejected: true},
		{builder: instructBuilder, job: tuneRun(alpacaBuilder), rejected: true},
		{builder: instructBuilder, job: tuneRun("dataset.data_dir=/workspace/dataset"), rejected: true},
		{builder: alpacaBuilder, job: tuneRun("dataset.data_dir=/workspace/dataset"), rejected: true},

		{builder: alpacaBuilder, job: tuneRun("epochs=1")},
		{builder: instructBuilder, job: `spec: {trainer: {args: [epochs=1]}}`},
		{builder: instructBuilder, job: tuneRun("dataset.source=/workspace/dataset")},
		{builder: instructBuilder, job: tuneRun("dataset.data_files=/workspace/dataset/a.json")},
		{builder: instructBuilder, job: tuneRun("dataset=mine.builder")},
		{builder: instructBuilder, job: tuneRun("recipe, --config, mine.yaml")},
	} {
		review := ValidateCreate(makeTrainJob(downloadsDataset, tc.job), torchtuneRuntime(tc.builder))
		if rejected := len(review.Errors) > 0; rejected != tc.rejected {
			t.Errorf("got %q for %s and a runtime with %s, want rejected: %t", messages(review), tc.job, tc.builder, tc.rejected)
		}
	}

	runtime := torchtuneRuntime(instructBuilder)
	t.Run("the TrainJob names no dataset", func(t *testing.T) {
		expectValid(t, "create", ValidateCreate(makeTrainJob(tuneRun("")), runtime))
	})
	t.Run("an existing TrainJob", func(t *testing.T) {
		expectResumable(t, makeTrainJob(downloadsDataset, tuneRun("")), runtime)
	})
	t.Run("MultiKueue resumes an existing TrainJob", func(t *testing.T) {
		job := makeTrainJob(downloadsDataset, tuneRun(""), `metadata: {labels: {kueue.x-k8s.io/multikueue-origin: multikueue}}`)
		expectWarning(t, ValidateCreate(job, runtime), "would ignore spec.initializer.dataset")
	})
}
