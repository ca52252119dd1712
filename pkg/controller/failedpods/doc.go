// Package failedpods remembers failed pods until a TrainJob's status reflects them, because a Job
// can delete its pods before the next sync.
package failedpods
