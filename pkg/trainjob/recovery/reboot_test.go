package recovery_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/recovery"
)

func hungOnUnhealthyDevice(pod *corev1.Pod) {
	failedWith("trainjob-hook/v1 {\"kind\": \"Hang\", \"podIndex\": 1}\nHang at train.py:3", 100)(pod)
	pod.Status.ContainerStatuses[0].AllocatedResourcesStatus = []corev1.ResourceStatus{
		{Resources: []corev1.ResourceHealth{{Health: corev1.ResourceHealthStatusUnhealthy}}},
	}
}

func rejectedLater(pod *corev1.Pod) {
	pod.Status.Phase = corev1.PodFailed
	pod.Status.Reason = "UnexpectedAdmissionError"
	pod.Status.Message = "Pod was rejected: no healthy devices"
}

func TestReboot(t *testing.T) {
	rebooted := []trainer.AvoidedNode{{Name: "node-p0", Reason: "NodeRebooted"}, {Name: "node-p1", Reason: "NodeRebooted"}}

	faulty := []trainer.AvoidedNode{{Name: "node-p1", Reason: "GPUHardwareError", Faulty: true}}
	rejectedNode := []trainer.AvoidedNode{{Name: "node-p1", Reason: "UnexpectedAdmissionError", Faulty: true}}
	noRetries := status(func(s *trainer.TrainJobStatus) { s.Lifecycle.BackoffLimit = new(int32(0)) })
	allReboot := with(noRetries, pod("p0", rejectedLater), pod("p1", rejectedLater))

	for name, tc := range map[string]struct {
		opts  []option
		nodes []trainer.AvoidedNode
	}{
		"all nodes reboot": {opts: allReboot, nodes: rebooted},
		"a node reboots again, and reports its lost container": {
			opts:  with(withRecoveryStatus(trainer.RecoveryStatus{Nodes: rebooted[1:]}), pod("p1", exited(137, 100), rejectedLater)),
			nodes: rebooted[1:],
		},
		"a node reboots after a fault": {
			opts:  with(withRecoveryStatus(trainer.RecoveryStatus{Nodes: faulty}), pod("p1", rejectedLater)),
			nodes: faulty,
		},
		"a node has a fault after a reboot": {
			opts:  with(withRecoveryStatus(trainer.RecoveryStatus{Nodes: rebooted[1:]}), pod("p1", failedWith(eccError, 100))),
			nodes: faulty,
		},
		"index 0 of an elastic TrainJob": {opts: with(elastic, pod("p0", rejectedLater)), nodes: rebooted[:1]},
		"a hang on an unhealthy device is no reboot": {
			opts:  with(pod("p1", hungOnUnhealthyDevice)),
			nodes: []trainer.AvoidedNode{{Name: "node-p1", Reason: "DeviceUnhealthy", Faulty: true}},
		},
		"a new pod is no reboot": {opts: with(neverReady, pod("p1", rejectedLater)), nodes: rejectedNode},
		"an elastic pod may never have run": {
			opts:  with(elastic, pod("p1", rejectedLater), pod("p0", exited(139, 100))),
			nodes: rejectedNode,
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newWorld(append(tc.opts, failedAt(101))...).decide(105)
			expect(t, "action", recovery.ActionRestart, d.Action)
			expect(t, "rule", "NodeFault", d.Rule)
			expect(t, "counted", false, d.Counted)
			expect(t, "nodes", tc.nodes, d.Recovery.Nodes)
		})
	}

	t.Run("the seventeenth reboot in a row is counted", func(t *testing.T) {
		w := newWorld(append(allReboot, withRecoveryStatus(trainer.RecoveryStatus{ToleratedFailures: 16}), failedAt(101))...)
		d := w.decide(105)
		expect(t, "decision", "Fail BackoffLimitExceeded NodeFault/NodeRebooted p0 counted", describe(w, d))
		expect(t, "description", "Pod 0 was stopped by a reboot or a kubelet restart on node node-p0: Pod was rejected: no healthy devices",
			trainjob.DescribeFailure(d.LastFailure))
	})
}
