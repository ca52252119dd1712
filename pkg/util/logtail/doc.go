// Package logtail reads the end of a container's log with bounded memory, for the controller and
// the history server.
package logtail
