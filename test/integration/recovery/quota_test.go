package recovery

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob/pending"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// A quota on a resource rejects every container that does not specify it.
func TestAddedContainersSatisfyQuota(t *testing.T) {
	t.Parallel()
	size := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("10m"), corev1.ResourceMemory: resource.MustParse("10Mi")}

	for _, name := range []string{preflightRuntime, "flux-distributed"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newEmptyFixture(t, behavior{})
			env.NewQuota(t, f.namespace, "team", "limits.cpu=8,limits.memory=16Gi,requests.cpu=8,requests.memory=16Gi")
			env.NewRuntime(t, f.namespace, bundledRuntime(t, name).Spec)
			env.NewTrainJob(t, f.namespace, jobName, builders.Trainer(trainer.Trainer{
				Command:          []string{"python", "train.py"},
				NumNodes:         new(int32(numRanks)),
				ResourcesPerNode: &corev1.ResourceRequirements{Limits: size},
			}))

			_, pods := f.waitForAttempt(1)
			for _, c := range pods[0].Spec.InitContainers {
				if !equality.Semantic.DeepEqual(c.Resources.Limits, size) {
					t.Errorf("got limits %v for container %s, want %v", c.Resources.Limits, c.Name, size)
				}
			}
		})
	}
}

func TestCrashAfterWaitingForQuota(t *testing.T) {
	t.Parallel()
	f := newEmptyFixture(t, behavior{})
	env.NewQuota(t, f.namespace, "team", "pods=0")
	f.createTrainJob(bundledRuntime(t, torchRuntime))
	f.waitFor("the quota", func(s *trainer.TrainJobStatus) bool { return s.Reason == trainer.ReasonQuotaExceeded })
	env.Kubectl(t, "-n", f.namespace, "delete", "quota", "team")

	_, pods := f.waitForAttempt(1)
	ignoreSIGTERM(t, pods[0])
	kubelet.exitContainer(pods[1], mainContainer, crash)
	f.waitFor("the crash", func(s *trainer.TrainJobStatus) bool { return strings.Contains(s.Message, exception) })
	harness.Consistently(t, 2*pending.GracePeriod, func() string {
		if s := f.status(); s.BlockedBy != nil {
			return fmt.Sprintf("got reason %s and message %q, want only the crash", s.Reason, s.Message)
		}
		return ""
	})
}

// The quota leaves room for only one of the pods of the second attempt.
func TestWaitForQuotaAfterRestart(t *testing.T) {
	t.Parallel()
	f := newFixture(t, bundledRuntime(t, torchRuntime), withBackoffLimit(0))
	_, pods := f.waitForAttempt(1)
	env.NewQuota(t, f.namespace, "team", "pods=1")
	f.evict(pods[1], exit{code: 143})

	alone := f.waitForPodOf("node", pods...)
	f.waitFor("the quota", func(s *trainer.TrainJobStatus) bool { return s.Reason == trainer.ReasonQuotaExceeded })
	kubelet.exitContainer(alone, mainContainer, rendezvousTimeout)

	status := f.waitFor("the end of the attempt", func(s *trainer.TrainJobStatus) bool { return len(s.Attempts) == 2 })
	t.Log(status.Message)
	if got := status.Attempts[1]; got.Rule != trainer.RulePodNotStarted || got.Reason != trainer.FailurePodNotStarted {
		t.Fatalf("got attempt %+v, want one that has waited for a pod", got)
	}

	env.Kubectl(t, "-n", f.namespace, "delete", "quota", "team")
	f.waitForAttempt(3)
	expectCounts(t, f.complete(), 2, 0)
}
