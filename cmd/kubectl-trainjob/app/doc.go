// Package app is the kubectl plugin for TrainJobs.
//
// It reads what its user may read, as kubectl would, and says what it could not read. What
// the objects mean is decided in pkg/inspect; this package reads and prints. It writes no
// object but for suspend, resume and rerun, and never one of the controller's.
package app
