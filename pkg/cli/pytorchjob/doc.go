// Package pytorchjob turns a PyTorchJob of Kubeflow Training Operator v1 into a TrainJob, for
// `kubectl trainjob convert`. It does no I/O.
//
// The pod templates are merged into a bundled PyTorch runtime. If all replicas share a template,
// they become its training pods. If the Master and Worker templates differ, they become two
// replicated jobs, and the runtime sets torchrun's environment variables itself.
//
// Nothing is dropped silently. A setting that cannot be expressed is an error, and a change in
// behavior is a warning.
package pytorchjob
