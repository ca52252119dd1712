// Package metrics defines the Prometheus metrics of trainjob-controller.
//
// To bound cardinality, no label contains the name of a TrainJob, only the metrics for
// status.timeSpent are labeled by namespace, and a value outside a label's expected set is recorded
// as "other".
//
// Importing this package also registers client-go's work queue (workqueue_*), REST client (rest_client_*)
// and leader election metrics. This must happen before the first work queue is created.
package metrics
