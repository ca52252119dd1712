// Package gang asks a scheduler to place the pods of a training together or not at all.
//
// It knows which pods of a JobSet start together (members.go), what a scheduler will count
// for each of them (requests.go), and of each scheduler its objects for a gang and
// how pods say which one they belong to: coscheduling.go, volcano.go, workload.go. A further
// scheduler is one more such file and a line in the table of gang.go. Their objects are
// unstructured values, so that no scheduler's module is needed; those of Kubernetes' own
// scheduler are compiled by Kubernetes' own library.
//
// It must not know of clusters: what is only known there, such as the overhead that a
// RuntimeClass adds, is not counted. Of the JobSet it is given it writes what makes pods
// members, and nothing else.
package gang
