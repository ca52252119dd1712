package pending

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/test/util/builders"
)

func TestExclusivePlacement(t *testing.T) {
	job := builders.TrainJob("a")
	js := builders.JobSet(job)
	exclusive := func(pod *corev1.Pod) { pod.Annotations = map[string]string{jobset.ExclusiveKey: "pool"} }
	lost := builders.MarkTerminating(builders.Time(0))
	scheduled := builders.Pod(js, "leader")
	unschedulable := builders.Pod(js, "leader", builders.MarkUnschedulable("2 node(s) didn't match pod affinity rules"))
	rejection := &podinfo.Event{Message: `Error creating: admission webhook "vpod.kb.io" denied the request: follower pod node selector not set`}

	for name, tc := range map[string]struct {
		leader *corev1.Pod
		old    *corev1.Pod
		want   string
	}{
		"the followers wait for a retry":    {leader: scheduled, want: "WaitingForLeaderPod a-node-0"},
		"the leader is unschedulable":       {leader: unschedulable, want: "Unschedulable leader"},
		"a lost pod ties it to its domain":  {leader: unschedulable, old: builders.Pod(js, "old", lost, exclusive), want: "PodStuckTerminating old"},
		"a lost pod has no exclusive place": {leader: unschedulable, old: builders.Pod(js, "old", lost), want: "Unschedulable leader"},
	} {
		t.Run(name, func(t *testing.T) {
			children := podinfo.Children{
				Jobs:   []*podinfo.Job{{Identity: podinfo.Identity{Name: "a-node-0", UID: "job"}, MissingPods: true}},
				Pods:   []*podinfo.Pod{podinfo.FromPod(tc.leader)},
				Events: map[types.UID]*podinfo.Event{"job": rejection},
			}
			if tc.old != nil {
				children.OldPods = []*podinfo.Pod{podinfo.FromPod(tc.old)}
			}

			blocker, _ := Blocker(job, js, children, builders.Time(100))
			expectEqual(t, "blocker", tc.want, blocker.Reason+" "+blocker.Name)
		})
	}
}
