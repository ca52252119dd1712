package report

import "regexp"

// HardwareErrorRegexp matches the errors that show a fault in a node's hardware. It classifies the errors of both the
// preflight checks and training.
var HardwareErrorRegexp = regexp.MustCompile(`uncorrectable (ECC|NVLink) error`)
