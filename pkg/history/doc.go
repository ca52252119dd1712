// Package history defines the data model of the history server, which records TrainJobs while they run and
// retains the records after the TrainJobs are deleted.
//
// A Record holds the last observed TrainJob, its runtime snapshot, state transitions, events, pods
// and training progress. This package has no dependency on storage (package store), informers
// (package collector) or HTTP (package web). Those packages communicate only through the types
// defined here.
//
// A TrainJob or a pod has vanished if it was deleted during a gap, in which no server was watching the
// cluster. Each layer records that with a function named MarkVanished.
//
// Every write is an idempotent upsert, keyed by the identity of the object. Replaying changes after a restart
// and writing from several replicas are therefore safe.
package history
