// Package wait implements the wait command.
package wait
