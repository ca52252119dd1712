package transfer

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
)

//go:embed directories.py
var directoriesScript string

// maxDirectoriesBytes limits the list of runs, which the pod controls.
const maxDirectoriesBytes = 256 << 20

// DirectoryRun is a run that has left a record, or has unpacked its code, in a working directory. Times
// are in seconds since the epoch, by the clock that dates the directory's files.
type DirectoryRun struct {
	// Directory and Path are relative to the root of the claim.
	Directory string `json:"directory"`
	// ID is that of the launcher's settings.
	ID string `json:"id"`
	// Number is that of the run's plan, or nil. Two runs have the same one if they have unpacked at once.
	Number *int `json:"number"`
	// Name is that of the TrainJob, and Path that of its record. Both are "" if the run has no record.
	Name string `json:"name"`
	Path string `json:"path"`
	// Record is the content of the record as JSON, unless there is a Problem.
	Record  string `json:"record"`
	Problem string `json:"problem"`
	// Unpacked is when the run has unpacked its code, or zero.
	Unpacked float64 `json:"unpacked"`
	// Modified is when pod 0 has last written or touched the record.
	Modified float64 `json:"modified"`
	// Alive is true if pod 0 has recorded no end, and has touched the record recently.
	Alive bool `json:"alive"`
	// Unfinished lists the other pods that have started, and have not succeeded.
	Unfinished []string `json:"unfinished"`
	// LoggedPods is the number of pods that have a log beside the record.
	LoggedPods int32 `json:"loggedPods"`

	// Error is set instead of a run if Directory cannot be read. IsWorkdir is then true if it has runs.
	Error     string `json:"error"`
	IsWorkdir bool   `json:"isWorkdir"`
}

// DirectoriesCommand returns the command that lists the runs in and below the directory top of a claim
// that is mounted at claimDir. If name is set, it lists each directory in which a TrainJob with that
// name has run, and reads no records. With only, it reads those directories instead of searching. The
// newest run of a directory comes last. The command exits when its standard input ends.
func DirectoriesCommand(claimDir, top, name string, only ...string) []string {
	return recordsCommand(directoriesScript, append([]string{claimDir, top, name}, only...)...)
}

// ReceiveDirectories returns the runs in the output of DirectoriesCommand. They are untrusted.
func ReceiveDirectories(stream io.Reader) ([]DirectoryRun, error) {
	limited := &io.LimitedReader{R: stream, N: maxDirectoriesBytes}
	decoder := json.NewDecoder(limited)

	var runs []DirectoryRun
	for {
		var run DirectoryRun
		err := decoder.Decode(&run)
		switch {
		case err != nil && limited.N == 0:
			return nil, fmt.Errorf("the records exceed %d MiB: select fewer with --workdir CLAIM:DIR", maxDirectoriesBytes>>20)
		case err != nil:
			return nil, err
		case run.Directory == "":
			return runs, nil
		}

		runs = append(runs, run)
	}
}
