// Package checks implements the seven preflight checks defined in KEP-3416 and their failure handling.
//
// The checks run in an init container with the training image, so they cannot assume that any tool is
// installed. A failure is attributed to the node only if the pod's configuration cannot have caused it.
package checks
