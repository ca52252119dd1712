// Package convert implements the convert command, which prints the TrainJob for a PyTorchJob.
package convert
