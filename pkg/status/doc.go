// Package status writes the status of TrainJobs, for all controllers: as a patch that
// carries the version it was computed from, rate-limited for minor changes, and
// followed by the events that speak of it.
//
// It knows how to write safely and what to tell the user after a write. What the status
// must be comes out of pkg/trainjob.
package status
