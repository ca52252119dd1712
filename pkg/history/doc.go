// Package history says what is kept of a TrainJob, while it lives and after it is gone, and
// what a store of it must be able to do.
//
// It knows the shape of a life: the job as it was last seen, the runtime it was built from,
// every state it was in, its events, its pods and their ends, and its progress. It must not
// know of databases (package store), of watches (package collect) and of pages (package
// page): those three meet here and nowhere else.
//
// Everything that is written is an upsert under a key that the thing itself brings, so that
// a replay after a restart, or two writers at a time, change nothing.
package history
