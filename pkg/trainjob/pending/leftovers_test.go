package pending

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/test/util/builders"
)

func TestJobOfDeletedJobSet(t *testing.T) {
	js := builders.JobSet(builders.TrainJob("a"), func(js *jobset.JobSet) {
		js.Spec.ReplicatedJobs = []jobset.ReplicatedJob{{Name: "node", Replicas: 1}}
	})
	rejection := map[types.UID]*podinfo.Event{
		js.UID: {Message: `object is being deleted: jobs.batch "a-node-0" already exists`, Time: builders.Time(10)},
	}
	oldJob := func(index int32) []*podinfo.Job {
		return []*podinfo.Job{{
			Identity: podinfo.Identity{Name: "a-node-0", UID: "old"},
			Member:   podinfo.Member{ReplicatedJob: "node", JobIndex: index},
		}}
	}
	lostPod := func(name string, owner types.UID) []*podinfo.Pod {
		pod := podinfo.FromPod(builders.Pod(js, name, builders.MarkTerminating(builders.Time(0))))
		pod.JobUID = owner
		return []*podinfo.Pod{pod}
	}

	for name, tc := range map[string]struct {
		children podinfo.Children
		reason   string
		advice   string
	}{
		"a lost pod keeps it": {
			children: podinfo.Children{Events: rejection, OldJobs: oldJob(0), OldPods: lostPod("p", "old")},
			reason:   "PodStuckTerminating",
			advice:   " p --force",
		},
		"the lost pod belongs to another Job": {
			children: podinfo.Children{Events: rejection, OldJobs: oldJob(0), OldPods: lostPod("p", "other")},
			reason:   "JobSetConflict",
			advice:   "check its finalizers",
		},
		"a quota rejects the Job first": {
			children: podinfo.Children{
				Events:  map[types.UID]*podinfo.Event{js.UID: {Message: "exceeded quota: q", Time: builders.Time(10)}},
				OldJobs: oldJob(0),
				OldPods: lostPod("p", "old"),
			},
			reason: "QuotaExceeded",
			advice: "increase the quota",
		},
		"its name is not needed, or it is gone": {
			children: podinfo.Children{Events: rejection, OldJobs: oldJob(1), OldPods: lostPod("p", "old")},
			reason:   "CreationFailed",
			advice:   "If that object remains, use another TrainJob name",
		},
	} {
		t.Run(name, func(t *testing.T) {
			blocker, _ := Blocker(builders.TrainJob("a"), js, tc.children, builders.Time(100))
			if blocker == nil || blocker.Reason != tc.reason || !strings.Contains(blocker.Message, tc.advice) {
				t.Errorf("Got %+v, want reason %s and the advice %q", blocker, tc.reason, tc.advice)
			}
		})
	}

	t.Run("JobSet has not tried to create the Job yet", func(t *testing.T) {
		children := podinfo.Children{OldJobs: oldJob(0), OldPods: lostPod("p", "old")}
		if blocker, _ := Blocker(builders.TrainJob("a"), js, children, builders.Time(100)); blocker != nil {
			t.Errorf("Got %+v, want no blocker", blocker)
		}
	})

	t.Run("the command names the next pod, even if only its suffix differs", func(t *testing.T) {
		job := builders.TrainJob("a")
		for _, pod := range []string{"a-node-0-0-bbbbb", "a-node-0-0-ccccc"} {
			children := podinfo.Children{Events: rejection, OldJobs: oldJob(0), OldPods: lostPod(pod, "old")}
			job.Status.BlockedBy, _ = Blocker(job, js, children, builders.Time(100))
			if message := job.Status.BlockedBy.Message; !strings.Contains(message, pod+" --force") {
				t.Errorf("Got %q, want a command for pod %s", message, pod)
			}
		}
	})
}
