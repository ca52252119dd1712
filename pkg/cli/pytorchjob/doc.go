// Package pytorchjob turns a PyTorchJob of Kubeflow Training Operator v1 into a TrainJob, for
// `kubectl trainjob convert`. It does no I/O.
//
// The pod templates are merged into a bundled PyTorch runtime. If all replicas share a template,
// they become its training pods. If the Master and Worker templates differ, they become two
// replicated jobs, and the runtime sets torchrun's environment variables itself.
//
// The result behaves as the PyTorchJob does under Training Operator v1.9. A setting that cannot be
// translated is an error if the TrainJob would have a wrong result or never finish. Any other change
// in behavior is a warning.
package pytorchjob
