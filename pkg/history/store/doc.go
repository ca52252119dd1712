// Package store keeps an archive of TrainJobs in a database: SQLite in one file, or
// PostgreSQL for more than one replica.
//
// It knows SQL, and how little of it the two have not in common (dialects.go). A list is read
// from narrow rows, each query of it along an index; the rest of a job lies beside it as
// parts, each a compressed piece of JSON under a key of its own, so that whoever writes it
// twice, or late, changes nothing. It must not know of watches, of pages, and of who may see
// what.
package store
