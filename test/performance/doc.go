// Command bench measures the throughput, latency and resource use of a TrainJob controller on a local
// control plane, and checks the results against the project's targets. See docs/reference/performance.md.
//
// The benchmark runs the controller as a binary and drives it through API objects, so it can compare this
// controller with a previous build or with any other TrainJob controller. It also measures a baseline, labeled
// "limit" in the results: the same JobSets, created directly.
//
// A result is recorded only if the objects are correct. For example, a burst must produce exactly one valid
// JobSet per TrainJob. Memory and CPU usage are read from /proc, and request counts from the audit log.
package main
