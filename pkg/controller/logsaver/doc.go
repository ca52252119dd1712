// Package logsaver saves the end of the log that explains a failed attempt, before a restart deletes the pods.
//
// A log is read as soon as its pod becomes the root cause, because the Job may delete that pod before the attempt ends.
// It is written when the attempt ends. Both happen in the background, so a slow kubelet never occupies a worker.
package logsaver
