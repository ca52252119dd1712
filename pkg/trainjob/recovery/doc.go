// Package recovery decides whether a TrainJob's current attempt has ended, why, and what happens next.
//
// [Decide] is the only entry point. It has two modes:
//   - Without a backoffLimit, the runtime's Job and JobSet policies restart or fail the TrainJob. The decision only explains
//     failures, enforces the progress deadline, and completes a TrainJob whose JobSet waits for a lost pod.
//   - With a backoffLimit, each attempt is one JobSet. The decision ends the attempt once Kubernetes has concluded that it
//     failed, or cannot conclude. The controller then deletes the JobSet and creates the next one.
//
// The files follow the questions in order:
//   - What has happened? evidence.go collects the failures, except for those that deletions.go and outdated.go rule out.
//   - Has the attempt ended? success.go, ending.go and stall.go.
//   - Why? cause.go lists what explains an error, and ranks the rest.
//   - What next? policy.go lists the action for each root cause.
//
// Functions in this package do not modify their arguments, call the API server or read the clock.
package recovery
