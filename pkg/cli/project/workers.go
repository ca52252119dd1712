package project

import (
	"regexp"
	"strings"
)

var (
	// qualifiedStartRegexp matches a call that starts processes with multiprocessing. Other libraries, such
	// as NumPy and pexpect, have a spawn of their own.
	qualifiedStartRegexp = regexp.MustCompile(`\b(?:x?mp|multiprocessing)\.(spawn|Process|start_processes)\(`)
	// importedSpawnRegexp matches the import of PyTorch's spawn under its own name.
	importedSpawnRegexp = regexp.MustCompile(`(?m)^\s*from torch\.multiprocessing(?:\.spawn)? import .*\bspawn\b`)
	plainSpawnRegexp    = regexp.MustCompile(`(?:^|[^\w.])spawn\(`)
)

// FindWorkerStart returns the call with which a script starts its own workers, such as "mp.spawn", or "".
// A script that names LOCAL_RANK can also run as a worker of torchrun.
func FindWorkerStart(script string) string {
	if strings.Contains(script, "LOCAL_RANK") {
		return ""
	}

	code := commentRegexp.ReplaceAllString(script, "")
	if importedSpawnRegexp.MatchString(code) && plainSpawnRegexp.MatchString(code) {
		return "spawn"
	}

	return strings.TrimSuffix(qualifiedStartRegexp.FindString(code), "(")
}
