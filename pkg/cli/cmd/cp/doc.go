// Package cp implements the cp command, which copies files from a working directory.
package cp
