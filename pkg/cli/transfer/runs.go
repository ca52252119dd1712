package transfer

import (
	_ "embed"
	"encoding/json"

	"github.com/trainjob/controller/pkg/cli/launch"
)

//go:embed runs.py
var runsScript string

// Run is what a working directory knows about a TrainJob that has run in it. Times are in seconds
// since the epoch, by the clock that dates the directory's files.
type Run struct {
	// ID is that of the launcher's settings.
	ID string `json:"id"`
	// Names has the name of the TrainJob or, if that was not recorded, every name that it can have had.
	Names []string `json:"names"`
	// Code is equal for runs that have uploaded the same files. It is set only if a run lacks a record.
	Code  string  `json:"code"`
	Start float64 `json:"start"`
	// End is zero if the launcher has kept no record. The run then lasted at least until LastOutput.
	End        float64 `json:"end"`
	LastOutput float64 `json:"lastOutput"`
	// Pauses holds the periods between two attempts, in order.
	Pauses []Period `json:"pauses"`
}

// Period is a time in which a TrainJob could write to a directory, in the units of Run.
type Period struct {
	Name  string  `json:"name"`
	Start float64 `json:"start"`
	End   float64 `json:"end"`
}

// RunsCommand returns the command that prints the Runs of a directory as a JSON list, oldest first.
// name is the TrainJob to copy from, and names has those that still exist, by ID. The command exits
// when its standard input ends.
func RunsCommand(dir, name string, names map[string]string) []string {
	return recordsCommand(runsScript, dir, name, encode(names))
}

// importScript makes its first argument the module record_reader, and runs its second one.
const importScript = `import sys, types
module = sys.modules["record_reader"] = types.ModuleType("record_reader")
exec(sys.argv.pop(1), vars(module))
exec(sys.argv.pop(1))
`

// recordsCommand is like pythonCommand for a script that reads records with the launcher's code.
func recordsCommand(script string, args ...string) []string {
	return pythonCommand(importScript, append([]string{launch.RecordReader, script}, args...)...)
}

func pythonCommand(script string, args ...string) []string {
	return append([]string{"python3", "-I", "-S", "-c", script}, args...) // -I keeps the user's modules out of the script.
}

func encode(value any) string {
	encoded, _ := json.Marshal(value) // The values have only strings and finite numbers.

	return string(encoded)
}
