// Package store persists TrainJob history in SQLite or, to support multiple replicas, in PostgreSQL.
//
// The jobs table holds one summary row per TrainJob, and every list query uses an index. The rest
// of a record is stored in the parts table, with one JSON-encoded object per row. Each row belongs
// to a single TrainJob. Rows are keyed and versioned, so duplicate and out-of-order writes have no
// effect. The namespaces table has what a purge or a restore must know about each name.
//
// The differences between the two databases are confined to dialects.go.
package store
