// Package convert turns a PyTorchJob of Kubeflow Training Operator v1 into a TrainJob, for `kubectl trainjob convert`.
// It does no I/O.
//
// If all replicas share a pod template, they become the training pods of a PyTorch runtime. If the Master and Worker
// templates differ, they become two replicated jobs of a runtime without a framework, which sets the same environment
// variables itself.
//
// Nothing is dropped silently. A setting that cannot be expressed is an error, and a change in behavior is a warning.
package convert
