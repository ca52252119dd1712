package clients

import (
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/harness"
)

// A reader copies a job out of the page and applies it, and it trains.
func TestTheJobsOfThePageOfFrameworksRun(t *testing.T) {
	t.Parallel()
	env.ProvideVolumes(t)
	namespace := env.Namespace(t)
	reader := env.NewReader(t)
	frameworks := 0
	for _, text := range harness.Manifests(t, "frameworks.md") {
		var job trainer.TrainJob
		if err := yaml.UnmarshalStrict([]byte(text), &job); err != nil {
			t.Fatalf("%v in:\n%s", err, text)
		}
		frameworks++
		t.Run(job.Spec.RuntimeRef.Name, func(t *testing.T) {
			out := reader.Run(t, "kubectl -n "+namespace+" apply -f - <<'EOF'\n"+text+"EOF\n")
			if strings.Contains(out, "Warning") {
				t.Errorf("the job is taken with a warning:\n%s", out)
			}
			t.Parallel()
			env.AwaitState(t, namespace, job.Name, trainer.TrainJobComplete, "", 3*harness.Soon)
		})
	}
	if frameworks < 7 {
		t.Errorf("the page has %d jobs, want one for each framework", frameworks)
	}
}
