// Package cluster reads and watches a TrainJob with its objects, and runs commands in its pods,
// with the user's permissions.
package cluster
