// Package gang renders the objects for all-or-nothing scheduling of a TrainJob's pods, and marks the pods as
// members of the gang.
//
// It supports coscheduling, Volcano and kube-scheduler's Workload API. The objects are
// unstructured, to avoid depending on the schedulers' Go modules. The package makes no API
// requests, so it does not account for cluster state such as RuntimeClass overhead.
package gang
