// Package savedlogs defines the ConfigMap in which the controller keeps the end of the log of a
// TrainJob's failed attempts.
package savedlogs
