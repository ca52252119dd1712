// Package model is a randomized model checker. It runs the real controllers against an in-memory
// API server in virtual time. A seed determines the user actions and their timing, the delay of each watch,
// which requests fail before or after taking effect, and when the controller process crashes.
//
// Safety invariants (invariants.go) are checked at every write. Liveness invariants (liveness.go)
// are checked once the faults have stopped and the cluster has reached a steady state.
//
// Pods crash, are evicted or deleted, and lose their nodes (podfaults.go). The model records what really happened to each
// attempt (attempts.go), and compares the API objects with that record to check the guarantees of recovery (guarantees.go):
//  1. A correct program never fails, and never completes untrained, through disruptions that the controller observes, until
//     16 failures have been tolerated. The cause then names the missing or deleted pod.
//  2. A program that always fails is stopped, with its error, after backoffLimit + 1 attempts, plus those that had a real
//     disruption or a missing pod, plus at most 16. An error is always counted if nothing makes it ambiguous.
//  3. Each attempt is counted at most once and recorded once, across crashes of the controller.
//  4. Attempts never overlap.
//
// With or without a backoffLimit, a TrainJob is never Complete if the controller could observe that a needed pod exited with
// code 0 after it was stopped or had crashed, and a deadline never fails one that only waits for its Jobs to report (endings.go).
//
// Half of the runs have parts that do not train: initializers, a server, an evaluator, an upload, a side job or a sidecar
// (pipeline.go). Users then also delete the claim that the steps write to. These guarantees are checked whenever a container
// starts (steps.go), apart from the documented limits in limits.go:
//  1. A recorded step, which can be training, never runs again while it is valid. It is valid for the claim that it ran with,
//     and for its snapshot unless training has finished.
//  2. No unfinished step is skipped.
//  3. With a backoffLimit and without an evaluator, the upload starts only after training has been recorded.
//
// A sidecar, or a fault that a Job has handled in a step or a side job, affects neither the counting nor the blame.
//
// In some runs, pods report to the real progress server and then hang or crash, and reports are lost
// for longer than the progress deadline. See training.go for the implementation and the related invariants.
//
// The model implements the API server semantics that controllers rely on (resource versions,
// preconditions, subresources, finalizers and watches). It also simulates users, Kueue, the JobSet and
// Job controllers, the kubelet, the garbage collector and the protection of claims. It creates the
// clients, informers and controllers with the functions that the controller binary uses.
//
// Every request, watch event and user action happens at a distinct virtual time that depends only on
// the seed. Goroutines that run at the same virtual time are ordered by the Go scheduler, so reproducing
// a failure from its seed may require a second attempt. Any change also shifts the events of a seed, so turn the events
// of a failure into a script in scenarios_test.go.
package model
