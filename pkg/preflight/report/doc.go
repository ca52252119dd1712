// Package report defines the preflight report, which contains the check results, the overall outcome, and
// the exit code that is matched by the runtime's failure policies. The exit codes, reasons and
// JSON format are part of the public API.
//
// This package is shared by the preflight binary and the controller. It does not read the clock or access
// the file system or the network.
package report
