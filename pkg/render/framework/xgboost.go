package framework

import (
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// Environment variables for XGBoost's tracker, which runs on the first node.
const (
	dmlcTrackerURI  = "DMLC_TRACKER_URI"
	dmlcTrackerPort = "DMLC_TRACKER_PORT"
	dmlcTaskID      = "DMLC_TASK_ID"
	dmlcNumWorker   = "DMLC_NUM_WORKER"
)

// buildXGBoost configures XGBoost's tracker. There is one worker per GPU, or one per node
// without GPUs. As in Kubeflow Trainer, numProcPerNode has no effect.
func buildXGBoost(in Input) (Output, field.ErrorList) {
	workers := int64(in.Nodes) * max(nodeGPUs(in), 1)
	return buildRendezvous(in,
		corev1.EnvVar{Name: dmlcTrackerURI, Value: firstPodHost(in)},
		corev1.EnvVar{Name: dmlcTrackerPort, Value: strconv.Itoa(RendezvousPort)},
		corev1.EnvVar{Name: dmlcTaskID, ValueFrom: completionIndex()},
		corev1.EnvVar{Name: dmlcNumWorker, Value: strconv.FormatInt(workers, 10)},
	)
}
