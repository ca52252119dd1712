// Package podlogs selects, prints and follows the logs of a TrainJob's pods, for the run and logs commands.
package podlogs
