// Package logs saves the end of the log that explains a failed attempt, and of pod 0's log, before
// a restart deletes the pods.
//
// The main controller calls [Controller.Sync] before it writes a status, and requeues the TrainJob
// if it must wait. A log is read as soon as its pod becomes the root cause, because the Job may
// delete that pod before the attempt ends. It is written when the attempt ends. Each log is a key
// in a separate work queue, so a slow kubelet never occupies a worker of another controller.
package logs
