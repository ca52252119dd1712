// Package logs saves the end of the log that explains a failed attempt, and of pod 0's log, before a restart deletes the pods.
//
// The JobSet controller requests a log as soon as its pod becomes the root cause, because the Job may delete that pod before the
// attempt ends. The log is written when the attempt ends. Each log is a key in a separate work queue, so a slow kubelet never
// occupies a worker of the JobSet controller.
package logs
