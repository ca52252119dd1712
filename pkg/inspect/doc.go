// Package inspect summarizes a TrainJob and its related objects for display: the status and pending reasons
// (NewStatus), and the lifecycle over time (NewTimeline).
//
// Only the TrainJob is required. Any other object can be missing because it was deleted, has not been created
// yet, or could not be read. The package makes no API calls and does not read the clock: callers pass in the
// objects and the current time, and the results can be serialized as JSON.
package inspect
