// Package transfer copies a file or a directory out of a container, uploads code to a claim, and
// reads the logs and the records of working directories.
//
// The container needs only Python. For a copy, it writes a tar archive, in which the path to copy is named ".".
// Global PAX headers carry the total size, the digest of each file and the end of the transfer. The
// container is untrusted.
package transfer
