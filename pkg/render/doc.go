// Package render builds the JobSet and the supporting objects of a TrainJob from its runtime.
//
// It merges, in this order: the runtime's template, spec.runtimePatches, spec.initializer and
// spec.trainer, the ML framework's settings, and gang scheduling settings.
//
// Rendering is deterministic and has no side effects. Inputs are never modified.
package render
