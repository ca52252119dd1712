// Package podinfo holds the facts about a TrainJob's Jobs and pods. Packages pending and recovery
// draw conclusions from them.
//
// It defines compact representations of pods, Jobs and Events for the informer caches, and
// aggregates them into a [trainjob.PodSummary] with [Summarize]. All functions are free of side
// effects.
//
// Tenants control most of the input, such as termination messages and Events, so every
// cached string has a bounded length.
package podinfo
