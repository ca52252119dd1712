// Package readiness says what keeps a pod from being ready, and what helps: no node that has
// room, an image that cannot be pulled, a ConfigMap that is missing, a container that ends
// again and again.
//
// It knows how the scheduler and the kubelet write that into the status of a pod and into
// events, and how a Job says that it wants no more pods. It must not know of TrainJobs, of
// other pods, of clients and clocks.
package readiness
