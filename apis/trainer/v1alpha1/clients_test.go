package v1alpha1_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1ac "k8s.io/client-go/applyconfigurations/core/v1"
	jobsetac "sigs.k8s.io/jobset/client-go/applyconfiguration/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerac "github.com/trainjob/controller/generated/applyconfiguration/trainer/v1alpha1"
	"github.com/trainjob/controller/generated/clientset/versioned/fake"
)

func TestFakeClientsetTrainJobs(t *testing.T) {
	trainJobs := fake.NewClientset().TrainerV1alpha1().TrainJobs("team")
	_, err := trainJobs.Create(t.Context(), &trainer.TrainJob{
		ObjectMeta: metav1.ObjectMeta{Name: "a"},
		Spec: trainer.TrainJobSpec{
			RuntimeRef: trainer.RuntimeRef{Name: "torch"},
			Trainer:    &trainer.Trainer{NumNodes: new(int32(2))},
		},
	}, metav1.CreateOptions{FieldManager: "creator"})
	if err != nil {
		t.Fatalf("Create() failed: %v", err)
	}

	apply := func(manager string, settings *trainerac.TrainerApplyConfiguration) (*trainer.TrainJob, error) {
		job := trainerac.TrainJob("a", "team").WithSpec(trainerac.TrainJobSpec().WithTrainer(settings))
		return trainJobs.Apply(t.Context(), job, metav1.ApplyOptions{FieldManager: manager})
	}
	if _, err := apply("first", trainerac.Trainer().WithEnv(corev1ac.EnvVar().WithName("A"))); err != nil {
		t.Fatalf("Apply() failed: %v", err)
	}
	job, err := apply("second", trainerac.Trainer().WithEnv(corev1ac.EnvVar().WithName("B")))
	if err != nil {
		t.Fatalf("Apply() failed: %v", err)
	}
	// Merging env by name requires the schema.
	if got := job.Spec.Trainer; len(got.Env) != 2 || *got.NumNodes != 2 {
		t.Errorf("got spec.trainer %+v, want the fields of all three managers", got)
	}

	if _, err := apply("second", trainerac.Trainer().WithNumNodes(3)); !apierrors.IsConflict(err) {
		t.Errorf("got error %v for another manager's field, want a conflict", err)
	}
}

func TestFakeClientsetRuntimes(t *testing.T) {
	client := fake.NewClientset().TrainerV1alpha1()
	options := metav1.ApplyOptions{FieldManager: "test"}
	jobSet := jobsetac.JobSetSpec().WithReplicatedJobs(jobsetac.ReplicatedJob().WithName("node"))
	spec := trainerac.TrainingRuntimeSpec().WithTemplate(trainerac.JobSetTemplateSpec().WithSpec(jobSet))

	namespaced, err := client.TrainingRuntimes("team").Apply(t.Context(), trainerac.TrainingRuntime("a", "team").WithSpec(spec), options)
	if err != nil || len(namespaced.Spec.Template.Spec.ReplicatedJobs) != 1 {
		t.Errorf("got TrainingRuntime %+v and error %v, want one replicated job", namespaced, err)
	}
	global, err := client.ClusterTrainingRuntimes().Apply(t.Context(), trainerac.ClusterTrainingRuntime("a").WithSpec(spec), options)
	if err != nil || len(global.Spec.Template.Spec.ReplicatedJobs) != 1 {
		t.Errorf("got ClusterTrainingRuntime %+v and error %v, want one replicated job", global, err)
	}
}

// Code that was written for Kubeflow Trainer uses these constants as strings.
func TestConditionConstants(t *testing.T) {
	for _, tc := range []struct{ conditionType, reason, want string }{
		{trainer.TrainJobSuspended, trainer.TrainJobSuspendedReason, "Suspended/Suspended"},
		{trainer.TrainJobSuspended, trainer.TrainJobResumedReason, "Suspended/Resumed"},
		{trainer.TrainJobFailed, trainer.TrainJobDeadlineExceededReason, "Failed/DeadlineExceeded"},
		{trainer.TrainJobFailed, trainer.TrainJobRuntimeNotSupportedReason, "Failed/TrainingRuntimeNotSupported"},
	} {
		if got := tc.conditionType + "/" + tc.reason; got != tc.want {
			t.Errorf("got %s, want %s", got, tc.want)
		}
	}

	conditions := []metav1.Condition{{Type: "Complete", Status: metav1.ConditionTrue}}
	if !meta.IsStatusConditionTrue(conditions, trainer.TrainJobComplete) {
		t.Errorf("TrainJobComplete does not match the conditions %+v", conditions)
	}
}

// go doc would print a marker in a type's doc comment as a part of its text.
func TestTypeDocsHaveNoMarkers(t *testing.T) {
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	files := token.NewFileSet()
	for _, path := range paths {
		file, err := parser.ParseFile(files, path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		for _, declaration := range file.Decls {
			if d, ok := declaration.(*ast.GenDecl); ok && strings.Contains(d.Doc.Text(), "+kubebuilder") {
				t.Errorf("%s: move the markers above the doc comment, with a blank line between them", files.Position(d.Pos()))
			}
		}
	}
}
