// Package model checks the controllers as they are against an API server of its own, in
// memory and in virtual time, through thousands of lives that differ in everything a seed
// can choose: what users do and when, how late each watch tells what, which calls fail and
// whether before or after they were done, and when the process dies.
//
// After every write the promises hold that must never be broken, at the end, when nothing
// fails any more, those that must come true. See promises.go.
//
// It knows the API server's rules that controllers rely on (versions, preconditions,
// subresources, finalizers, watches), and how users, Kueue, the JobSet controller and the garbage
// collector behave. It must not know how the controllers work: it only builds them as the
// program does.
//
// A seed repeats its world: each call, event and act has a moment of its own in virtual time
// that depends on the seed and on nothing else. What goroutines do within one moment is in
// the order of Go's scheduler, so a replay may take a second try.
package model
