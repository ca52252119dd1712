package gang

import (
	"maps"
	"net/http"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// Gang scheduling adds four writes: two creates before the JobSet is created, and two deletes after the TrainJob
// finishes.
func TestGangWriteCount(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(3)...)
	env.NewRuntime(t, ns, gangRuntime(t, ns, builders.TorchSpec(), 3, `{}`))
	env.WaitForCaches(t)
	start := env.AuditPosition(t)
	job := env.NewTrainJob(t, ns, "a")
	waitForRunningPods(t, ns, "a", 3)
	env.WaitForState(t, ns, "a", trainer.TrainJobRunning, "", timeout)
	env.ReleasePods(t, ns, "a", "node")
	env.WaitForState(t, ns, "a", trainer.TrainJobComplete, "", timeout)
	harness.Eventually(t, timeout, func() string {
		if workload, group := getGangObjects(t, job); workload != nil || group != nil {
			return "the Workload or PodGroup still exists"
		}
		return ""
	})
	writes := map[string]int{}
	for _, event := range env.Writes(t, start, ns) {
		// Skip requests that were caused by a stale cache and had no effect.
		if (event.Subresource == "status" && event.Code == http.StatusConflict) || (event.Verb == "delete" && event.Code == http.StatusNotFound) {
			continue
		}
		name := event.Resource
		if event.Subresource != "" {
			name += "/" + event.Subresource
		}
		writes[event.Verb+" "+name]++
	}
	for _, name := range slices.Sorted(maps.Keys(writes)) {
		t.Logf("%s: %d", name, writes[name])
	}
	// On a busy machine, each Job status change and each scheduler message can cause a separate status write.
	if status := writes["patch trainjobs/status"]; status < 3 || status > 9 {
		t.Errorf("got %d status writes, want 3 to 9", status)
	}
	delete(writes, "patch trainjobs/status")
	// A PodGroup has a finalizer, so duplicate delete requests caused by a stale cache can also succeed.
	if n := writes["delete podgroups"]; n == 2 || n == 3 {
		writes["delete podgroups"] = 1
	}
	want := map[string]int{
		"create configmaps": 1, "create workloads": 1, "create podgroups": 1, "create jobsets": 1,
		"delete podgroups": 1, "delete workloads": 1,
	}
	if diff := cmp.Diff(want, writes); diff != "" {
		t.Errorf("unexpected API writes (-want +got):\n%s", diff)
	}
	if rejected := harness.RejectedRequests(env.Writes(t, start, ns)); rejected != "" {
		t.Errorf("unexpected rejected requests: %s", rejected)
	}
}
