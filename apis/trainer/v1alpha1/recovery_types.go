package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// Attempt identifies one run of a TrainJob's training pods.
type Attempt struct {
	// restarts is the JobSet's restart count when the pods were created.
	// +kubebuilder:validation:Minimum=0
	// +required
	Restarts int32 `json:"restarts"`

	// readyTime is when the training pods first became ready.
	// +required
	ReadyTime metav1.Time `json:"readyTime"`
}

// Failure describes what caused an attempt to fail.
type Failure struct {
	// reason is a brief CamelCase reason for the failure. It is a reason reported by the kubelet (such as Error or
	// OOMKilled), a pod disruption reason (Evicted, Preempted, Deleted or NodeLost), or PeerFailed if the pod failed only
	// because it lost its connection to another rank. If the progress deadline was exceeded, it is the stall reason.
	// +kubebuilder:validation:MaxLength=128
	// +required
	Reason string `json:"reason"`

	// message is a human-readable description of the failure, such as the tail of the container's termination message.
	// +kubebuilder:validation:MaxLength=4096
	// +optional
	Message string `json:"message,omitempty"`

	// replicatedJob is the name of the pod's replicated job.
	// +kubebuilder:validation:MaxLength=253
	// +optional
	ReplicatedJob string `json:"replicatedJob,omitempty"`

	// rank is the pod's node rank, or its position in the MPI hostfile. It is set only for training nodes.
	// +kubebuilder:validation:Minimum=0
	// +optional
	Rank *int32 `json:"rank,omitempty"`

	// pod is the name of the pod, which may no longer exist. It is unset if the failure was not caused by a specific pod.
	// +kubebuilder:validation:MaxLength=253
	// +optional
	Pod string `json:"pod,omitempty"`

	// node is the name of the Kubernetes node that the pod was scheduled to.
	// +kubebuilder:validation:MaxLength=253
	// +optional
	Node string `json:"node,omitempty"`

	// container is the name of the container that exited.
	// +kubebuilder:validation:MaxLength=63
	// +optional
	Container string `json:"container,omitempty"`

	// exitCode is the container's exit code. It is unset if the container has not exited.
	// +optional
	ExitCode *int32 `json:"exitCode,omitempty"`

	// attempt is the JobSet's restart count when the pod was created. It is 0 for the first attempt.
	// +kubebuilder:validation:Minimum=0
	// +required
	Attempt int32 `json:"attempt"`

	// time is when the failure occurred.
	// +required
	Time metav1.Time `json:"time"`
}

// These are the values of status.lastFailure.reason. The field can also contain a StallReason or a reason reported by the kubelet.
const (
	// FailureError means that a container exited with a non-zero code.
	FailureError = "Error"
	// FailureOOMKilled means that a container ran out of memory.
	FailureOOMKilled = "OOMKilled"
	// FailureEvicted means that the pod was evicted, for example by a node drain or by the kubelet.
	FailureEvicted = "Evicted"
	// FailurePreempted means that the scheduler preempted the pod.
	FailurePreempted = "Preempted"
	// FailureDeleted means that a user or another controller deleted the pod.
	FailureDeleted = "Deleted"
	// FailureNodeLost means that the pod's node stopped responding or was removed.
	FailureNodeLost = "NodeLost"
	// FailurePeerFailed means that a container exited because it lost its connection to another rank.
	FailurePeerFailed = "PeerFailed"
)

// StallReason describes why a TrainJob is considered stalled.
// +kubebuilder:validation:Enum=PodsNotReady;NoProgress;NodeLost
type StallReason string

const (
	// StallPodsNotReady means that the training pods are no longer ready in the current attempt, or
	// that a pod is stuck terminating.
	StallPodsNotReady StallReason = "PodsNotReady"
	// StallNoProgress means that the training code has stopped reporting progress.
	StallNoProgress StallReason = "NoProgress"
	// StallNodeLost means that the Kubernetes node running a training pod has stopped responding.
	StallNodeLost StallReason = FailureNodeLost
)

// Stall describes a TrainJob that is consuming resources but not making progress.
type Stall struct {
	// reason indicates why the TrainJob is considered stalled.
	// +required
	Reason StallReason `json:"reason"`

	// message is a human-readable description of the stall.
	// +kubebuilder:validation:MaxLength=4096
	// +required
	Message string `json:"message"`

	// since is the time at which the stall began.
	// +required
	Since metav1.Time `json:"since"`

	// deadlineExceeded is true once the stall has lasted for progressDeadlineSeconds. The controller then
	// terminates the current attempt, and the runtime's failure policy restarts or fails the TrainJob.
	// +optional
	DeadlineExceeded bool `json:"deadlineExceeded,omitempty"`
}

// TimeSpent records how long a TrainJob has spent in each state. The four durations add up to the time from
// its creation to lastUpdateTime. Time spent in the current state since lastUpdateTime is not included.
type TimeSpent struct {
	// pendingSeconds is the time spent Pending, excluding stalls.
	// +optional
	PendingSeconds int64 `json:"pendingSeconds,omitempty"`

	// suspendedSeconds is the time spent Suspended, which includes waiting for admission by Kueue.
	// +optional
	SuspendedSeconds int64 `json:"suspendedSeconds,omitempty"`

	// runningSeconds is the time spent Running, excluding stalls.
	// +optional
	RunningSeconds int64 `json:"runningSeconds,omitempty"`

	// stalledSeconds is the time spent stalled, as reported in status.stall.
	// +optional
	StalledSeconds int64 `json:"stalledSeconds,omitempty"`

	// gpuSeconds is the GPU time, in GPU-seconds, requested while the TrainJob was Running or stalled.
	// +optional
	GPUSeconds int64 `json:"gpuSeconds,omitempty"`

	// lastUpdateTime is the last time the durations were updated.
	// +required
	LastUpdateTime metav1.Time `json:"lastUpdateTime"`
}
