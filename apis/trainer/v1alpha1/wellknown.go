package v1alpha1

// Values of spec.managedBy.
const (
	// ManagedByTrainJobController is the default, and selects this controller.
	ManagedByTrainJobController = "trainer.kubeflow.org/trainjob-controller"
	// ManagedByMultiKueue delegates the TrainJob to MultiKueue. This controller ignores it.
	ManagedByMultiKueue = "kueue.x-k8s.io/multikueue"
)

// Labels and annotations on runtimes and on the objects created from them.
const (
	// LabelAncestorStep is the label on a replicated job's Job template that specifies which step of the
	// TrainJob it runs.
	LabelAncestorStep = "trainer.kubeflow.org/trainjob-ancestor-step"

	// LabelTrainJobName holds the TrainJob's name on every object that the controller creates. The
	// ConfigMap watch selects on it.
	LabelTrainJobName = "trainer.kubeflow.org/trainjob-name"

	// LabelPreflight marks pods that have the ContainerPreflight init container, and their JobSet.
	LabelPreflight = "trainer.kubeflow.org/preflight"

	// LabelFramework names a runtime's framework, such as "torch", for users and SDKs. The controller does
	// not interpret it.
	LabelFramework = "trainer.kubeflow.org/framework"

	// LabelSupport specifies the support level of a runtime.
	LabelSupport = "trainer.kubeflow.org/support"
	// SupportDeprecated is the value of LabelSupport that marks a runtime as deprecated.
	SupportDeprecated = "deprecated"

	// AnnotationPatchesHash is the JobSet annotation that holds the hash of the last applied
	// spec.runtimePatches, excluding their time fields.
	AnnotationPatchesHash = "trainer.kubeflow.org/runtime-patches-hash"

	// AnnotationTemplateGeneration is the pod template annotation that records the JobSet's generation when an entry was
	// last removed from the template. A Job with a different value predates the removal.
	AnnotationTemplateGeneration = "trainer.kubeflow.org/template-generation"

	// AnnotationFirstRank is the pod annotation that holds the lowest node rank in the pod's replicated job. It defaults
	// to 0 in a replicated job named "node", except for MPI.
	AnnotationFirstRank = "trainer.kubeflow.org/first-rank"

	// AnnotationNodesPerReplica is the pod annotation that holds the number of training pods per Job. It is set if the
	// replicated job has multiple replicas. A pod's rank is firstRank + jobIndex*nodesPerReplica + completionIndex.
	AnnotationNodesPerReplica = "trainer.kubeflow.org/nodes-per-replica"

	// AnnotationOmittedJobs is the JobSet annotation that lists the runtime's replicated jobs that were omitted. The
	// status reports them as succeeded, because Kueue expects every replicated job of the runtime.
	AnnotationOmittedJobs = "trainer.kubeflow.org/omitted-jobs"

	// AnnotationProgress marks a JobSet whose pods report progress to the controller, which maintains a CA
	// bundle ConfigMap for them.
	AnnotationProgress = "trainer.kubeflow.org/reports-progress"
)

// Names used by preflight checks (KEP-3416).
const (
	// AnnotationPreflightInherit is an annotation in a runtime's spec.template.metadata. If it is "true", the
	// ContainerPreflight init container inherits the training container's image, resources, environment, mounts and
	// security context, and the pods are not scheduled to Kubernetes nodes that failed preflight.
	AnnotationPreflightInherit = "preflight.trainer.kubeflow.org/inherit"

	// LabelQuarantined marks a faulty Kubernetes node. Its value is the expiry, in Unix seconds.
	LabelQuarantined = "preflight.trainer.kubeflow.org/quarantined"
	// LabelQuarantinedBy is the label on a quarantined node that holds the namespace of the pod that reported the fault.
	LabelQuarantinedBy = "preflight.trainer.kubeflow.org/quarantined-by"
	// LabelExcludedFormat is the format of the label that excludes a Kubernetes node for a single TrainJob,
	// identified by UID. Its value is the expiry, in Unix seconds.
	LabelExcludedFormat = "preflight.trainer.kubeflow.org/trainjob-%s-excluded"
)

// Names defined by Kueue.
const (
	// LabelKueueQueueName submits a TrainJob to a Kueue queue.
	LabelKueueQueueName = "kueue.x-k8s.io/queue-name"
	// ManagerKueue is the manager of Kueue's entry in spec.runtimePatches.
	ManagerKueue = "kueue.x-k8s.io/manager"
)

// Values of LabelAncestorStep, which are also the names of the main container of
// the two initializer steps.
const (
	StepTrainer            = "trainer"
	StepDatasetInitializer = "dataset-initializer"
	StepModelInitializer   = "model-initializer"
)

// Names of main containers.
const (
	// ContainerNode is the main container of the trainer job.
	ContainerNode = "node"
	// ContainerPreflight is the init container whose report is copied to status.preflight.
	ContainerPreflight = "preflight"
)
