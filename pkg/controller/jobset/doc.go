// Package jobset turns a TrainJob with a snapshot into a JobSet and follows it: it
// creates the JobSet when the job first may run, suspends and resumes it, brings it
// up to date with spec.runtimePatches while it is suspended, and mirrors its state into
// the TrainJob's status. What the pods need beside it, files, keys and a gang scheduler's
// objects, is made before it is created or resumed (helpers.go, gang.go); the PodGroup of
// pods that are waited for is polled (scheduler.go). Jobs that have finished have a
// queue of their own (cleanup.go), in which their gang is deleted, and after a deadline the
// JobSet.
//
// It knows the snapshot and the JobSet, never the runtime. How a JobSet is built is
// decided in pkg/render, what the status says in pkg/trainjob, when a job is overdue
// in pkg/lifetime. Jobs whose runtime has a builder of its own are none of its business,
// whether or not there is a JobSet of their name. A JobSet that exists and is not
// suspended is never changed, but for spec.suspend and the number of nodes of an elastic
// job (scale.go); a JobSet of somebody else is never touched.
package jobset
