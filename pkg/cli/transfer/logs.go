package transfer

import (
	"bufio"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
)

//go:embed logs.py
var logsScript string

// LogQuery selects among the logs that the launcher has written to a working directory.
type LogQuery struct {
	// Name and ID are those of the launcher's settings. Without an ID, the records select the last
	// run with that Name. Without either, they select the last run.
	Name string `json:"name"`
	ID   string `json:"id"`
	// The latest attempt in this range that has logs is selected.
	MinAttempt int32 `json:"minAttempt"`
	MaxAttempt int32 `json:"maxAttempt"`
	// Index selects one pod, unless it is -1. The pods with the indexes in Omit are never selected.
	Index int   `json:"index"`
	Omit  []int `json:"omit"`
	// Tail is the number of last lines of each log. If it is negative, all lines are selected.
	Tail int64 `json:"tail"`
}

// LogHeader describes the log that follows it. The zero value ends the stream.
type LogHeader struct {
	// Name is that of the TrainJob.
	Name    string `json:"name"`
	Attempt int32  `json:"attempt"`
	Index   int    `json:"index"`
	// Reused is true if an earlier TrainJob with the same name may have written the start of the file.
	Reused bool  `json:"reused"`
	Size   int64 `json:"size"`
}

// LogsCommand returns the command that sends logs from a working directory. It exits when its standard input ends.
func LogsCommand(dir string, query LogQuery) []string {
	return recordsCommand(logsScript, dir, encode(query))
}

// ReceiveLogs calls use for each log in the output of LogsCommand, in the order of the indexes. use must
// read the log to its end, or return an error.
func ReceiveLogs(stream io.Reader, use func(LogHeader, io.Reader) error) error {
	reader := bufio.NewReader(stream)
	for {
		line, err := reader.ReadSlice('\n')
		if err != nil {
			return fmt.Errorf("%w: %v", ErrIncomplete, err)
		}

		var header LogHeader
		if err := json.Unmarshal(line, &header); err != nil {
			return fmt.Errorf("%w: %v", ErrIncomplete, err)
		}
		if header == (LogHeader{}) {
			return nil
		}

		if err := use(header, io.LimitReader(reader, header.Size)); err != nil {
			return err
		}
	}
}
