// Package e2e has the scenarios of TrainJobs whose pods are processes: on two real nodes,
// with the controller's image in its own Deployment, as artifacts/deploy brings it. What
// does not take running processes to break has its test further below.
//
// It knows TrainJobs as a user does: what is created, what the pods have done, and what is
// left. Each scenario is a story of given, when and then. One that fails prints what is
// there of its job.
package e2e
