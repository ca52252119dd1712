// Package state holds integration tests of what a TrainJob goes through: its states,
// its snapshot, its JobSet, its deadline and its time to live. Etcd, kube-apiserver,
// kube-controller-manager and the controller are the real ones; the JobSet controller
// is not there, and the tests write the status of JobSets in its place, so that each of
// them can bring about exactly the moment it is about.
//
// Each test has a namespace and a controller of its own, so that those which stop theirs
// run in parallel too. The one that restarts the API server runs before them.
package state
