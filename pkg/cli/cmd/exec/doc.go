// Package exec implements the exec command, which runs a command in a working directory.
package exec
