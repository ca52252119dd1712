// Package history implements the history command, a client of the history server.
package history
