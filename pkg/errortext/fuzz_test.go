package errortext

import (
	"strings"
	"testing"
	"time"
)

func FuzzFindInLog(f *testing.F) {
	const report = "  rank      : 5 (local_rank: 1)\n  exitcode  : -6 (pid: 9)\n  error_file: <N/A>\n  traceback : Signal 6 (SIGABRT)\n"
	const stacks = "Fatal Python error: Aborted\n\nThread 0x01 (most recent call first):\n  File \"a.py\", line 4 in run\n\n" +
		"Current thread 0x02 (most recent call first):\n  File \"train.py\", line 30 in step\n\n"
	f.Add("[rank3]: KeyError: 1\n[rank2]: RuntimeError: Connection closed by peer\n", int32(1))
	f.Add("  what():  [Rank 7] CUDA error: uncorrectable ECC error\n"+stacks+report, int32(1))
	f.Add("OSError: retrying\ntrainjob-hook: [rank3] SystemExit: 2 at train.py:7 in main\n", int32(2))
	f.Add("Root Cause (first observed failure):\n"+strings.ReplaceAll(report, "ABRT", "KILL"), int32(137))

	f.Fuzz(func(t *testing.T, log string, exitCode int32) {
		printTimes := map[string]time.Time{}
		for i, line := range strings.Split(log, "\n") {
			printTimes[line] = time.Unix(int64(i), 0).Add(time.Duration(i) * maxCleanupTime)
		}

		summaries := []string{Summarize(log), Summarize(OmitOtherThreads(log))}
		if found := FindInLog(log, printTimes, exitCode); found != nil {
			summaries = append(summaries, found.Summary())
			if found.Rank != nil && *found.Rank < 0 {
				t.Errorf("Got rank %d", *found.Rank)
			}
		}

		for _, summary := range summaries {
			if len(summary) > 300 || strings.Contains(summary, "\n") {
				t.Errorf("Got summary %q, want one line of at most 300 bytes", summary)
			}
		}
	})
}
