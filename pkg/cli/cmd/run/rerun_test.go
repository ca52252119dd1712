package run

import (
	"encoding/json"
	"maps"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

func TestRerunOmitsGeneratedFields(t *testing.T) {
	old := builders.TrainJob("bert", builders.Deadline(60), builders.Suspend(true),
		builders.State(trainer.TrainJobFailed, "DeadlineExceeded", builders.Time(5)),
		builders.Patches(trainer.RuntimePatch{Manager: trainer.ManagerKueue},
			trainer.RuntimePatch{Manager: "example.com/me", Time: new(metav1.NewTime(builders.Time(1)))}))
	old.Labels = map[string]string{"team": "a"}
	old.Annotations = map[string]string{"kubectl.kubernetes.io/last-applied-configuration": "{}", "note": "b"}
	old.OwnerReferences = []metav1.OwnerReference{{Name: "workflow"}}
	old.Finalizers = []string{"example.com/held"}
	before := old.DeepCopy()
	job, _ := copyForRerun(old, nil)
	switch {
	case job.Name != "" || job.UID != "" || job.ResourceVersion != "" || len(job.OwnerReferences)+len(job.Finalizers) > 0:
		t.Errorf("server-populated metadata was copied: %+v", job.ObjectMeta)
	case job.Status.State != "" || len(job.Status.Conditions) > 0:
		t.Errorf("status was copied: %+v", job.Status)
	case job.Spec.Suspend != nil:
		t.Error("spec.suspend was copied")
	case len(job.Spec.RuntimePatches) != 1 || job.Spec.RuntimePatches[0].Manager != "example.com/me" || job.Spec.RuntimePatches[0].Time != nil:
		t.Errorf("got patches %+v, want only the user's patch, without a timestamp", job.Spec.RuntimePatches)
	case *job.Spec.ActiveDeadlineSeconds != 60 || job.Labels["team"] != "a" || job.Annotations["note"] != "b" || len(job.Annotations) != 1:
		t.Errorf("user-specified fields were not copied: %+v %+v", job.ObjectMeta, job.Spec)
	}
	if len(old.Spec.RuntimePatches) != len(before.Spec.RuntimePatches) || len(old.Annotations) != len(before.Annotations) {
		t.Error("the original TrainJob was mutated")
	}
}

// Without the empty lists, the copy would run the runtime's command and arguments.
func TestRerunKeepsEmptyLists(t *testing.T) {
	job, _ := copyForRerun(builders.TrainJob("bert", builders.Trainer(trainer.Trainer{Command: []string{}, Args: []string{}})), nil)
	got, err := json.Marshal(job.Spec.Trainer)
	if want := `{"command":[],"args":[]}`; err != nil || string(got) != want {
		t.Errorf("got %s and error %v, want %s", got, err, want)
	}
}

func TestRerunOmitsPinnedImage(t *testing.T) {
	for pinned, want := range map[string]*string{"train:v1": nil, "train:v0": new("train:v1"), "": new("train:v1")} {
		old := builders.TrainJob("bert", builders.Trainer(trainer.Trainer{Image: new("train:v1")}))
		old.Annotations = map[string]string{trainer.AnnotationPinnedImage: pinned}
		job, omitted := copyForRerun(old, nil)
		if diff := cmp.Diff(want, job.Spec.Trainer.Image); diff != "" || len(job.Annotations)+len(omitted) > 0 {
			t.Errorf("pinned image %q: got annotations %v, omitted keys %q and image (-want +got):\n%s", pinned, job.Annotations, omitted, diff)
		}
	}
}

func TestRerunOmitsControllerMetadata(t *testing.T) {
	kept := map[string]string{
		"team": "a", "example.com/cost-center": "7", "example.org/owner": "b", trainer.LabelKueueQueueName: "q",
		"kueue.x-k8s.io/priority-class": "high", "provreq.kueue.x-k8s.io/maxRunDurationSeconds": "60",
	}
	wantOmitted := []string{
		"app.kubernetes.io/instance", "argocd.argoproj.io/tracking-id", "example.org/parent", "katib.kubeflow.org/trial",
		"kueue.x-k8s.io/multikueue-origin", "kueue.x-k8s.io/prebuilt-workload-name", "kustomize.toolkit.fluxcd.io/name", "meta.helm.sh/release-name",
	}
	old := builders.TrainJob("bert", builders.ManagedBy(trainer.ManagedByMultiKueue))
	old.Labels = maps.Clone(kept)
	for _, key := range wantOmitted {
		old.Labels[key] = "x"
	}
	old.Annotations = old.Labels
	job, omitted := copyForRerun(old, []string{"example.com/", "example.org/owner"})
	if diff := cmp.Diff([]any{kept, kept, wantOmitted}, []any{job.Labels, job.Annotations, omitted}); diff != "" {
		t.Errorf("unexpected labels, annotations or omitted keys (-want +got):\n%s", diff)
	}
	if job.Spec.ManagedBy != nil {
		t.Errorf("got spec.managedBy %q, want nil", *job.Spec.ManagedBy)
	}
}

func TestNextName(t *testing.T) {
	for _, test := range []struct {
		name string
		n    int
		want string
	}{{"bert", 2, "bert-2"}, {"bert", 3, "bert-3"}, {"lr-1e-2", 2, "lr-1e-2-2"}, {"bert-20260101", 2, "bert-20260101-2"}} {
		if got := nextName(test.name, test.n); got != test.want {
			t.Errorf("nextName(%q, %d) = %q, want %q", test.name, test.n, got, test.want)
		}
	}
}

func TestRerunProgressDeadline(t *testing.T) {
	old := builders.TrainJob("a")
	old.Spec.ProgressDeadlineSeconds = new(int32(900))
	old.Status.LastFailure = &trainer.Failure{Reason: trainer.FailureError}
	if job, _ := copyForRerun(old, nil); job.Spec.ProgressDeadlineSeconds == nil || job.Status.LastFailure != nil {
		t.Errorf("copyForRerun() = %+v, want progressDeadlineSeconds to be preserved and the status to be cleared", job)
	}
}
