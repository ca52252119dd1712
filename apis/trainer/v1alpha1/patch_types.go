package v1alpha1

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// RuntimePatch is a patch to the runtime's template, owned by a single manager.
type RuntimePatch struct {
	// manager identifies the owner of this entry. It is a domain-prefixed path, such as
	// "kueue.x-k8s.io/manager".
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:XValidation:rule="self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/[A-Za-z0-9/._~%!$&\\'()*+,;=:-]+$')",message="manager must be a domain-prefixed path: use a name such as example.com/me"
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="manager is immutable: suspend the TrainJob, then remove and re-add the patch"
	// +required
	Manager string `json:"manager,omitempty"`

	// time is when the entry last changed. The webhook sets it unless the client does. It is only informational.
	// +optional
	Time *metav1.Time `json:"time,omitempty"`

	// trainingRuntimeSpec is the patch to apply. Its structure mirrors the runtime's spec.
	// +optional
	TrainingRuntimeSpec *TrainingRuntimeSpecPatch `json:"trainingRuntimeSpec,omitempty"`
}

// TrainingRuntimeSpecPatch mirrors TrainingRuntimeSpec.
type TrainingRuntimeSpecPatch struct {
	// template patches the JobSet template.
	// +optional
	Template *JobSetTemplatePatch `json:"template,omitempty"`
}

// JobSetTemplatePatch mirrors JobSetTemplateSpec.
type JobSetTemplatePatch struct {
	// metadata adds labels and annotations to the JobSet. Its other fields are ignored.
	// +optional
	Metadata *metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec patches the JobSet's spec.
	// +optional
	Spec *JobSetSpecPatch `json:"spec,omitempty"`
}

// JobSetSpecPatch mirrors JobSetSpec.
type JobSetSpecPatch struct {
	// replicatedJobs patches the runtime's replicated jobs by name.
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=100
	// +optional
	ReplicatedJobs []ReplicatedJobPatch `json:"replicatedJobs,omitempty"`
}

// ReplicatedJobPatch patches one replicated job.
type ReplicatedJobPatch struct {
	// name is the name of a replicated job in the runtime.
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`
	// +required
	Name string `json:"name,omitempty"`

	// template patches the Job template.
	// +optional
	Template *JobTemplatePatch `json:"template,omitempty"`
}

// JobTemplatePatch mirrors a Job template.
type JobTemplatePatch struct {
	// metadata adds labels and annotations to the Jobs. Its other fields are ignored.
	// +optional
	Metadata *metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec patches the Job's spec.
	// +optional
	Spec *JobSpecPatch `json:"spec,omitempty"`
}

// JobSpecPatch mirrors a Job's spec.
type JobSpecPatch struct {
	// template patches the pod template.
	// +optional
	Template *PodTemplatePatch `json:"template,omitempty"`
}

// PodTemplatePatch mirrors a pod template.
type PodTemplatePatch struct {
	// metadata adds labels and annotations to the pods. Its other fields are ignored.
	// +optional
	Metadata *metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec patches the pod's spec.
	// +optional
	Spec *PodSpecPatch `json:"spec,omitempty"`
}

// PodSpecPatch holds the pod spec fields that can be patched. Once the JobSet exists, only
// nodeSelector, tolerations and schedulingGates can change. To change an immutable field of a TrainJob that has never
// started, suspend the TrainJob, remove the patch and add it again.
type PodSpecPatch struct {
	// serviceAccountName overrides the pod's service account name.
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="serviceAccountName is immutable: suspend the TrainJob, then remove and re-add the patch"
	// +optional
	ServiceAccountName *string `json:"serviceAccountName,omitempty"`

	// volumes is merged into the pod's volumes by name. A source of another type replaces the runtime's source.
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=128
	// +kubebuilder:validation:XValidation:rule="self.map(v, v.name) == oldSelf.map(v, v.name)",message="volumes is immutable: suspend the TrainJob, then remove and re-add the patch"
	// +optional
	Volumes []corev1.Volume `json:"volumes,omitempty"`

	// initContainers patches init containers by name.
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:XValidation:rule="self.map(c, c.name) == oldSelf.map(c, c.name)",message="initContainers is immutable: suspend the TrainJob, then remove and re-add the patch"
	// +kubebuilder:validation:XValidation:rule="self.map(c, [size(has(c.env) ? c.env : []), size(has(c.volumeMounts) ? c.volumeMounts : [])]) == oldSelf.map(c, [size(has(c.env) ? c.env : []), size(has(c.volumeMounts) ? c.volumeMounts : [])])",message="initContainers is immutable: suspend the TrainJob, then remove and re-add the patch"
	// +optional
	InitContainers []ContainerPatch `json:"initContainers,omitempty"`

	// containers patches containers by name.
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:XValidation:rule="self.map(c, c.name) == oldSelf.map(c, c.name)",message="containers is immutable: suspend the TrainJob, then remove and re-add the patch"
	// +kubebuilder:validation:XValidation:rule="self.map(c, [size(has(c.env) ? c.env : []), size(has(c.volumeMounts) ? c.volumeMounts : [])]) == oldSelf.map(c, [size(has(c.env) ? c.env : []), size(has(c.volumeMounts) ? c.volumeMounts : [])])",message="containers is immutable: suspend the TrainJob, then remove and re-add the patch"
	// +optional
	Containers []ContainerPatch `json:"containers,omitempty"`

	// imagePullSecrets is merged into the pod's image pull secrets by name.
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="imagePullSecrets is immutable: suspend the TrainJob, then remove and re-add the patch"
	// +optional
	ImagePullSecrets []corev1.LocalObjectReference `json:"imagePullSecrets,omitempty"`

	// securityContext is merged into the pod's security context.
	// +kubebuilder:validation:XValidation:rule="self.?runAsUser.orValue(-1) == oldSelf.?runAsUser.orValue(-1) && self.?runAsGroup.orValue(-1) == oldSelf.?runAsGroup.orValue(-1) && self.?fsGroup.orValue(-1) == oldSelf.?fsGroup.orValue(-1) && self.?runAsNonRoot.orValue(false) == oldSelf.?runAsNonRoot.orValue(false)",message="securityContext is immutable: suspend the TrainJob, then remove and re-add the patch"
	// +optional
	SecurityContext *corev1.PodSecurityContext `json:"securityContext,omitempty"`

	// nodeSelector is merged into the pod's node selector by key.
	// +optional
	NodeSelector map[string]string `json:"nodeSelector,omitempty"`

	// affinity is merged into the pod's affinity.
	// +optional
	Affinity *corev1.Affinity `json:"affinity,omitempty"`

	// tolerations are added to the pod's, and override them for the same taint.
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=128
	// +kubebuilder:validation:XValidation:rule="self.all(t, (has(t.key) && size(t.key) > 0) || (has(t.operator) && t.operator == 'Exists'))",message="a toleration without a key must have the operator Exists: set the operator to Exists, or set the key"
	// +kubebuilder:validation:XValidation:rule="self.all(t, !(has(t.operator) && t.operator == 'Exists' && has(t.value) && size(t.value) > 0))",message="a toleration with the operator Exists must not have a value: remove the value, or set the operator to Equal"
	// +optional
	Tolerations []corev1.Toleration `json:"tolerations,omitempty"`

	// schedulingGates is merged into the pod's scheduling gates by name.
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=16
	// +optional
	SchedulingGates []corev1.PodSchedulingGate `json:"schedulingGates,omitempty"`

	// schedulerName overrides the pod's scheduler name.
	// +kubebuilder:validation:MaxLength=253
	// +optional
	SchedulerName *string `json:"schedulerName,omitempty"`

	// resourceClaims lists claims to add to the pod, which containers can reference in resources.claims. If the runtime
	// defines a claim with the same name, it is replaced. Kueue counts these claims since 0.21.
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=32
	// +optional
	ResourceClaims []corev1.PodResourceClaim `json:"resourceClaims,omitempty"`

	// terminationGracePeriodSeconds replaces the pod's termination grace period.
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="terminationGracePeriodSeconds is immutable: suspend the TrainJob, then remove and re-add the patch"
	// +optional
	TerminationGracePeriodSeconds *int64 `json:"terminationGracePeriodSeconds,omitempty"`
}

// ContainerPatch patches one container.
type ContainerPatch struct {
	// name is the name of a container in the runtime.
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +required
	Name string `json:"name,omitempty"`

	// env is merged into the container's environment variables by name. In the main containers (node,
	// dataset-initializer and model-initializer), spec.trainer and spec.initializer take precedence.
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=128
	// +optional
	Env []corev1.EnvVar `json:"env,omitempty"`

	// volumeMounts is merged into the container's mounts by mountPath.
	// +listType=map
	// +listMapKey=mountPath
	// +kubebuilder:validation:MaxItems=128
	// +optional
	VolumeMounts []corev1.VolumeMount `json:"volumeMounts,omitempty"`

	// resources is merged into the container's resources, by resource name and claim name. In the training
	// container, spec.trainer takes precedence. Kueue counts these resources since 0.21.
	// +optional
	Resources *corev1.ResourceRequirements `json:"resources,omitempty"`

	// securityContext is merged into the container's security context.
	// +optional
	SecurityContext *corev1.SecurityContext `json:"securityContext,omitempty"`
}
