// Package jobstatus contains the state machine that computes a TrainJob's status.
//
// Every status that the controllers write is the result of [Next], which guarantees that:
//   - state, reason and message change together;
//   - at most one of the Suspended, Complete and Failed conditions is present, and it is True;
//   - a terminal state is permanent;
//   - fields and conditions that other clients own, such as the reports in trainerStatus, are preserved.
//
// Functions in this package do not modify their arguments, call the API server or read the clock.
package jobstatus
