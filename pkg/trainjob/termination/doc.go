// Package termination defines the parts of a training container's termination message. Each is optional:
//
//	trainjob-hook/v1 HEADER       The worker hook's result, or else any text of the training code.
//	SUMMARY
//	DETAILS
//	trainjob-apart/v1             In place of a result: the workers have trained without a process group.
//	trainjob-metrics/v1 WARNING   The metrics of a command that has succeeded.
//	JSON OBJECT
//
// pkg/workerhook/python writes the first two parts, and the launcher of kubectl trainjob run or the training
// code appends the third. docs/reference/worker-hook.md and docs/reference/results.md specify them.
package termination
