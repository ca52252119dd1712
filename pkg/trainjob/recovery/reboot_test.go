package recovery_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestReboot(t *testing.T) {
	rejectedLater := func(pod *corev1.Pod) {
		pod.Status.Phase = corev1.PodFailed
		pod.Status.Reason = "UnexpectedAdmissionError"
		pod.Status.Message = "Pod was rejected: no healthy devices"
	}
	hung := failedWith("trainjob-hook/v1 {\"kind\": \"Hang\", \"podIndex\": 1}\nHang at train.py:3", 100)
	unhealthy := func(pod *corev1.Pod) {
		pod.Status.ContainerStatuses[0].AllocatedResourcesStatus = []corev1.ResourceStatus{
			{Resources: []corev1.ResourceHealth{{Health: corev1.ResourceHealthStatusUnhealthy}}},
		}
	}
	rebooted := []trainer.AvoidedNode{{Name: "node-p0", Reason: "NodeRebooted"}, {Name: "node-p1", Reason: "NodeRebooted"}}

	cases := map[string]struct {
		opts  []option
		nodes []trainer.AvoidedNode
	}{
		"all nodes reboot": {
			opts:  with(pod("p0", rejectedLater), pod("p1", rejectedLater)),
			nodes: rebooted,
		},
		"a node reboots again, and reports its lost container": {
			opts:  with(withRecoveryStatus(trainer.RecoveryStatus{Nodes: rebooted[1:]}), pod("p1", exited(137, 100), rejectedLater)),
			nodes: rebooted[1:],
		},
		"a hang on an unhealthy device": {
			opts:  with(pod("p1", hung, unhealthy)),
			nodes: []trainer.AvoidedNode{{Name: "node-p1", Reason: "DeviceUnhealthy", Faulty: true}},
		},
		"an elastic pod that may never have run": {
			opts:  with(elastic, pod("p1", rejectedLater), pod("p0", exited(139, 100))),
			nodes: []trainer.AvoidedNode{{Name: "node-p1", Reason: "UnexpectedAdmissionError", Faulty: true}},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			d := newWorld(append(tc.opts, failedAt(101))...).decide(105)
			expect(t, "rule", "NodeFault", d.Rule)
			expect(t, "nodes", tc.nodes, d.Recovery.Nodes)
		})
	}
}
