// Package chaos lets go wrong whatever can, one thing after the other and not at random:
// each call that the controller makes in the life of a job fails in each way a call can
// fail, the controller dies before and after each write, and the servers behind it stop,
// freeze and forget. The job's objects at the end are those of a life without faults, field
// by field, times aside.
//
// And it throws at the API server what nobody should write: each such job gets a true status
// or a clear refusal, and harms no other. Nor does a tenant who floods the controller, or who
// points it at what is not theirs.
//
// It knows the lives of jobs (what a user and the JobSet controller do, which the tests
// play) and the calls it sees go by; which calls those are it learns from the audit log of a
// life without faults. It must not know how the controller works.
//
// A run is short unless TRAINJOB_CHAOS=long: it takes a sample, by a seed that is printed
// and that TRAINJOB_CHAOS_SEED repeats.
package chaos
