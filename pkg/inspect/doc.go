// Package inspect summarizes a TrainJob and its related objects for display by the kubectl plugin
// and the history server. It reports the reason that the controller wrote to the status, and
// derives none of its own.
//
// Only the TrainJob is required. Any other object can be missing because it was deleted, has not been created
// yet, or could not be read. The package makes no API calls and does not read the clock: callers pass in the
// objects and the current time, and the results can be serialized as JSON.
package inspect
