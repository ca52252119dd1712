// Package framework computes the configuration that each machine learning framework requires in the
// pods of a TrainJob: environment variables, ports, volumes and commands.
//
// Each framework is implemented as a pure function that takes the merged template and returns an
// Output, which package render applies to the JobSet.
package framework
