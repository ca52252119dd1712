// Package faults injects faults into real controller processes. Package model injects the same kinds of faults in many more
// combinations, against an in-memory API server.
//
// The tests in faults_test.go and outages_test.go inject every kind of failure into every API call in a TrainJob's lifecycle,
// kill the controller before and after each write, and restart or freeze the API server and etcd. The resulting objects must
// equal those of a baseline run without faults, except for timestamps and generated values. These tests act as the user and
// the JobSet controller, and discover the controller's API calls from the audit log of the baseline run.
//
// TestTroubledCluster is a table of faults in the rest of the cluster, such as a full quota or a stopped garbage collector.
//
// The other tests cover crashes during adoption, leader failover, stall detection during outages, and resource leaks.
//
// The tests run a sample of the cases, except in a long run. Set TRAINJOB_SEED to the logged value to reproduce a run.
package faults
