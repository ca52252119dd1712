// Package podinfo summarizes the state of a TrainJob's pods.
//
// It defines compact representations of pods, Jobs and Events for the informer caches, and aggregates them into a
// [trainjob.PodSummary] with [Summarize]. All functions are free of side effects.
//
// Tenants control most of the input, such as termination messages and Events, so every
// cached string has a bounded length.
package podinfo
