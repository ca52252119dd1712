// Package redact masks secrets and removes control characters in text that a tenant controls, such
// as a log or a command line.
package redact
