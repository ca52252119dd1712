// Package status implements the status command, which explains the state of a TrainJob.
package status
