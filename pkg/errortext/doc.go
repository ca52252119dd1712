// Package errortext recognizes errors in the text that containers write: termination messages and logs.
// It also shortens the errors of other components, such as the kubelet.
//
// The text is untrusted, and a match is only a hint. The patterns that classify an error are in
// error_patterns.txt, which the worker hook reads too. The preflight binary links this package, so
// it imports nothing from Kubernetes.
package errortext
