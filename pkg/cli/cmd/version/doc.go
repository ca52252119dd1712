// Package version implements the version command.
package version
