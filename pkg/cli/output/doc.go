// Package output formats text for a terminal. Much of that text comes from other users' pods, so it
// removes control characters.
package output
