package v1alpha1

import corev1 "k8s.io/api/core/v1"

// +kubebuilder:validation:XValidation:rule="!has(self.replicatedJobs) || self.replicatedJobs.size() == 0 || !(has(self.schedulingPolicy) || has(self.schedulingConstraints) || has(self.disruptionMode))",message="replicatedJobs cannot be combined with a top-level schedulingPolicy, schedulingConstraints or disruptionMode: move these fields into the entries",fieldPath=".replicatedJobs"

// Scheduling assigns a TrainJob's pods to kube-scheduler PodGroups (Kubeflow Trainer KEP-3015). If
// replicatedJobs is unset, a single PodGroup is created for the TrainJob.
type Scheduling struct {
	PodGroupScheduling `json:",inline"`

	// replicatedJobs defines one PodGroup per entry, instead of one for the TrainJob. If a replicated job is not
	// targeted by any entry, its pods are scheduled individually.
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=8
	// +optional
	ReplicatedJobs []ReplicatedJobScheduling `json:"replicatedJobs,omitempty"`
}

// +kubebuilder:validation:XValidation:rule="!has(self.job) || !(has(self.schedulingPolicy) || has(self.schedulingConstraints) || has(self.disruptionMode))",message="job cannot be combined with the entry's schedulingPolicy, schedulingConstraints or disruptionMode: move these fields into job",fieldPath=".job"
// +kubebuilder:validation:XValidation:rule="!has(self.job) || self.targetReplicatedJobs.size() == 1",message="targetReplicatedJobs must have exactly one target when job is set: add an entry for each replicated job",fieldPath=".targetReplicatedJobs"

// ReplicatedJobScheduling defines the PodGroup of one or more replicated jobs.
type ReplicatedJobScheduling struct {
	// targetReplicatedJobs lists the replicated jobs whose pods share the PodGroup. A replicated job can be the target of
	// only one entry. If a replicated job depends on another one in this list, its pods do not count toward the gang size.
	// +listType=set
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=50
	// +kubebuilder:validation:items:MaxLength=253
	// +required
	TargetReplicatedJobs []string `json:"targetReplicatedJobs,omitempty"`

	PodGroupScheduling `json:",inline"`

	// job defines a PodGroup for a single Job. If set, targetReplicatedJobs must list exactly one replicated job,
	// which must have one replica.
	// +optional
	Job *JobScheduling `json:"job,omitempty"`
}

// JobScheduling defines the PodGroup of a Job.
type JobScheduling struct {
	PodGroupScheduling `json:",inline"`

	// resourceClaims lists the resource claims that all pods of the Job share. Each claim must also be listed in
	// the pod template's resourceClaims. This field requires the DRAWorkloadResourceClaims feature gate.
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=4
	// +kubebuilder:validation:XValidation:rule="self.all(c, has(c.resourceClaimName) != has(c.resourceClaimTemplateName))",message="each claim must set either resourceClaimName or resourceClaimTemplateName, but not both"
	// +optional
	ResourceClaims []corev1.PodResourceClaim `json:"resourceClaims,omitempty"`
}

// +kubebuilder:validation:XValidation:rule="!(self.?schedulingPolicy.basic.hasValue() && self.?disruptionMode.all.hasValue())",message="disruptionMode.all requires a gang: use schedulingPolicy.gang or disruptionMode.single",fieldPath=".disruptionMode"

// PodGroupScheduling holds the settings of one PodGroup.
type PodGroupScheduling struct {
	// schedulingPolicy specifies whether the pods are scheduled together or individually. Defaults to gang.
	// +optional
	SchedulingPolicy *SchedulingPolicy `json:"schedulingPolicy,omitempty"`

	// schedulingConstraints restricts where the pods are placed relative to each other.
	// +optional
	SchedulingConstraints *SchedulingConstraints `json:"schedulingConstraints,omitempty"`

	// disruptionMode specifies whether preemption evicts the pods together or individually. Defaults to single.
	// +optional
	DisruptionMode *DisruptionMode `json:"disruptionMode,omitempty"`
}

// +kubebuilder:validation:XValidation:rule="has(self.gang) != has(self.basic)",message="exactly one policy is required: set either gang or basic"

// SchedulingPolicy selects how the pods of a PodGroup are scheduled.
type SchedulingPolicy struct {
	// gang specifies that the pods are scheduled with all-or-nothing semantics. The controller computes the gang size.
	// +optional
	Gang *GangSchedulingPolicy `json:"gang,omitempty"`

	// basic specifies that the pods are scheduled independently of each other.
	// +optional
	Basic *BasicSchedulingPolicy `json:"basic,omitempty"`
}

// GangSchedulingPolicy specifies that pods are scheduled with all-or-nothing semantics. It has no options.
type GangSchedulingPolicy struct{}

// BasicSchedulingPolicy specifies that pods are scheduled independently. It has no options.
type BasicSchedulingPolicy struct{}

// SchedulingConstraints restricts the placement of a PodGroup.
type SchedulingConstraints struct {
	// topology places all pods in one topology domain, such as a rack. Kubernetes supports only one constraint.
	// This field requires the TopologyAwareWorkloadScheduling feature gate.
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=1
	// +optional
	Topology []TopologyConstraint `json:"topology,omitempty"`
}

// TopologyConstraint selects a level of the cluster's topology.
type TopologyConstraint struct {
	// key is a node label key, such as topology.kubernetes.io/zone. All pods are scheduled to nodes that have the
	// same value for this label.
	// +kubebuilder:validation:MaxLength=317
	// +kubebuilder:validation:Pattern=`^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$`
	// +required
	Key string `json:"key,omitempty"`
}

// +kubebuilder:validation:XValidation:rule="has(self.all) != has(self.single)",message="exactly one mode is required: set either all or single"

// DisruptionMode selects how a disruption, such as preemption, affects a PodGroup.
type DisruptionMode struct {
	// all specifies that the pods can only be disrupted together. It requires the gang policy.
	// +optional
	All *AllDisruptionMode `json:"all,omitempty"`

	// single allows each pod to be disrupted independently.
	// +optional
	Single *SingleDisruptionMode `json:"single,omitempty"`
}

// AllDisruptionMode specifies that all pods in the PodGroup are disrupted together. It has no options.
type AllDisruptionMode struct{}

// SingleDisruptionMode specifies that pods can be disrupted individually. It has no options.
type SingleDisruptionMode struct{}
