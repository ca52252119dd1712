// Package logs implements the logs command, which prints live and saved logs.
package logs
