// Package failedpods remembers failed pods until a TrainJob's status reflects them, because a Job
// can delete its pods before the next sync. The main controller adds and releases them, and the
// deadline controller only reads them.
package failedpods
