package frozen

import (
	"maps"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob/savedlogs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// decode returns a recorded object as today's Go type.
func decode[T any](t *testing.T, r Recording, kind, name string) *T {
	t.Helper()

	object := new(T)
	must(t, runtime.DefaultUnstructuredConverter.FromUnstructured(r.Object(t, kind, name).Object, object))

	return object
}

var trainJobNames = []string{"running", "suspended", "restarted", "complete", "failed"}

func TestFrozenStatus(t *testing.T) {
	ForEachRecording(t, func(t *testing.T, r Recording) {
		for _, name := range trainJobNames {
			stored := r.Object(t, "TrainJob", name).Object
			// The CRD defaults this field to 0, which the Go type omits.
			if status := stored["status"].(map[string]any); status["restarts"] == int64(0) {
				delete(status, "restarts")
			}
			ExpectWhole(t, "TrainJob "+name, stored, decode[trainer.TrainJob](t, r, "TrainJob", name))
		}
	})
}

func TestFrozenSnapshots(t *testing.T) {
	ForEachRecording(t, func(t *testing.T, r Recording) {
		for _, name := range trainJobNames {
			job := decode[trainer.TrainJob](t, r, "TrainJob", name)
			cm := decode[corev1.ConfigMap](t, r, "ConfigMap", runtimesnapshot.Name(name))
			must(t, runtimesnapshot.VerifyDigest(cm, job.Status.RuntimeSnapshot))
			decoded, err := runtimesnapshot.Decode(cm)
			must(t, err)

			var stored map[string]any
			must(t, yaml.Unmarshal([]byte(cm.Data[runtimesnapshot.DataKey]), &stored))
			ExpectWhole(t, "the snapshot of "+name, stored, decoded)
		}
	})
}

func TestFrozenSavedLogs(t *testing.T) {
	ForEachRecording(t, func(t *testing.T, r Recording) {
		for _, name := range []string{"restarted", "failed"} {
			cm := decode[corev1.ConfigMap](t, r, "ConfigMap", savedlogs.Name(name))
			saved, err := savedlogs.Decode(decode[trainer.TrainJob](t, r, "TrainJob", name), cm)
			must(t, err)

			got := []string{saved[savedlogs.FirstPod][1], saved[savedlogs.Cause][1]}
			if want := slices.Sorted(maps.Values(cm.Data)); !slices.Equal(got, want) {
				t.Errorf("%s has the logs %q of pod 0 and of the cause, want %q", name, got, want)
			}
		}
	})
}
