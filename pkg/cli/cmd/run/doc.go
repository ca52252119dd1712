// Package run implements the run and rerun commands, which submit a directory or copy a TrainJob.
package run
