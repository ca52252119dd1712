// Package trainjob contains the side-effect-free logic that all components share: predicates over
// TrainJobs and JobSets, the timers of KEP-2899, event reasons, and the one-line description of a failure.
//
// Four subdirectories turn the observed objects into a status, in this order: podinfo, pending and
// recovery, and jobstatus.
//
// Functions in this package do not modify their arguments, call the API server or read the clock.
package trainjob
