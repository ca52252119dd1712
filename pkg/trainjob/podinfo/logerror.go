package podinfo

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/textutil"
	"github.com/trainjob/controller/pkg/workerhook"
)

var (
	// nativeErrorRegexp matches what native code prints before the process aborts: NCCL's watchdog, an uncaught C++ exception,
	// CUDA, and a failed check in XLA.
	nativeErrorRegexp = regexp.MustCompile(`^.*(?:terminated with exception|what\(\)): +(\S.*)|` +
		`((?:(?:CUDA|HIP|NCCL) error|Watchdog caught collective operation timeout|Check failed): .*)`)
	// signalRegexp matches the rank and the signal of a killed worker in torchrun's error report.
	signalRegexp = regexp.MustCompile(`(?m)^ +rank +: (\d+) .*\n.*\n.*\n +traceback : (Signal \d+ \(\w+\))`)
	// rankPrefixRegexp matches the prefixes with which PyTorch and mpirun --tag-output identify a process.
	rankPrefixRegexp = regexp.MustCompile(`\[rank(\d+)\]|Rank (\d+)\]|^\[\d+,(\d+)\]<std`)
	// exitRegexp matches the line that the worker hook logs when a script calls sys.exit without handling an exception.
	exitRegexp = regexp.MustCompile(`trainjob-hook: \[rank\d+\] (SystemExit\b.*)`)
)

// maxLinesAfterError is how many lines the other workers and the launcher are expected to print after a fatal error. The
// program has probably handled an earlier error.
const maxLinesAfterError = 400

// maxCleanupTime is how long a script may take to exit after it has printed the error that ends it. The worker hook uses the same time.
const maxCleanupTime = 10 * time.Second

// maxErrorBeforeLocation is the number of bytes of an error that leave space for its location in a one-line summary.
const maxErrorBeforeLocation = 200

// LogError is an error that a container's log shows, but its termination message does not. The kubelet keeps only 2 KiB of
// a log, which torchrun's report on several workers fills.
type LogError struct {
	failure *trainer.Failure
	line    string
	rank    *int32
	// location is the line of Python code at which the process crashed, or "".
	location string
	// multipleRanks is true if other processes ended in the same way.
	multipleRanks bool
}

// FindLogError returns the error in the end of the log of a failed container. It returns nil if there is none, or if the
// failure already names its error. printTimes maps a line to the time at which it was printed. Lines without a time count as recent.
func FindLogError(f *trainer.Failure, log string, printTimes map[string]time.Time) *LogError {
	if !needsLog(f) {
		return nil
	}

	// If a worker was killed, its siblings raise the exceptions.
	killed := findKilledWorker(f, log)
	if killed != nil && !strings.Contains(killed.line, "SIGABRT") {
		return killed
	}
	const exitCodeSIGKILL = 137
	if *f.ExitCode == exitCodeSIGKILL {
		return nil
	}

	lines := strings.Split(log, "\n")
	lines = lines[max(len(lines)-maxLinesAfterError, 0):]
	errorOf := nativeError
	if killed == nil {
		errorOf = pythonOrNativeError
		lines = omitHandledErrors(lines, printTimes)
	}

	text, at := findErrorLine(lines, errorOf)
	if text == "" {
		return killed
	}

	found := &LogError{
		failure:       f,
		line:          textutil.FirstLine(text),
		rank:          parseRank(firstSubmatch(rankPrefixRegexp, lines[at])),
		multipleRanks: countRanks(lines, text) > 1,
	}
	if killed != nil {
		found.rank = cmp.Or(found.rank, killed.rank)
		found.location = workerhook.FirstCrashLocation(strings.Join(lines[at:], "\n"))
	}

	return found
}

func nativeError(line string) string { return firstSubmatch(nativeErrorRegexp, line) }

func pythonOrNativeError(line string) string {
	return cmp.Or(firstSubmatch(exitRegexp, line), trainjob.LastException(line), nativeError(line))
}

// omitHandledErrors removes the lines that were printed long before the first deliberate exit, because training has continued after
// their errors. It keeps peer and hardware errors, after which training cannot continue and cleanup is often slow.
func omitHandledErrors(lines []string, printTimes map[string]time.Time) []string {
	firstExit := slices.IndexFunc(lines, exitRegexp.MatchString)
	if firstExit < 0 {
		return lines
	}
	exitTime, found := printTimes[lines[firstExit]]
	if !found {
		return lines
	}

	return slices.DeleteFunc(lines, func(line string) bool {
		printed, found := printTimes[line]
		isOld := found && exitTime.Sub(printed) > maxCleanupTime

		return isOld && !peerErrorRegexp.MatchString(line) && !report.HardwareErrorRegexp.MatchString(line)
	})
}

// findErrorLine returns the last error in a log and the index of its line, or "". It continues past exits and peer errors,
// which an earlier error can have caused.
func findErrorLine(lines []string, errorOf func(line string) string) (found string, index int) {
	var foundExit bool
	for i, line := range slices.Backward(lines) {
		text := errorOf(line)
		if text == "" && foundExit && peerErrorRegexp.MatchString(line) {
			text = line // The script has printed only the message of its exception.
		}
		if text == "" {
			continue
		}

		found = text
		index = i
		foundExit = exitRegexp.MatchString(line)
		if !foundExit && !peerErrorRegexp.MatchString(text) {
			break
		}
	}

	return found, index
}

// countRanks returns the number of processes that have printed a text.
func countRanks(lines []string, text string) int {
	ranks := sets.New[string]()
	for _, line := range lines {
		if strings.HasSuffix(line, text) {
			ranks.Insert(firstSubmatch(rankPrefixRegexp, line))
		}
	}

	return ranks.Delete("").Len()
}

// needsLog reports whether a container has exited without naming an error of its own.
func needsLog(f *trainer.Failure) bool {
	if f.ExitCode == nil || f.Rank != nil || f.Container == trainer.ContainerPreflight {
		return false
	}

	switch f.Reason {
	case trainer.FailurePeerFailed:
		return true // The peer can be in the same pod.
	case trainer.FailureError, trainer.FailureGPUHardwareError, trainer.FailureDeviceUnhealthy:
		exception := trainjob.LastException(f.Message)
		return exception == "" || exception != trainjob.LastError(f.Message)
	}

	return false
}

// findKilledWorker returns the signal that killed one of torchrun's workers, or nil. torchrun lists the first failure last.
func findKilledWorker(f *trainer.Failure, log string) *LogError {
	matches := signalRegexp.FindAllStringSubmatch(log, -1)
	for _, match := range slices.Backward(matches) {
		// torchrun stops the other workers with SIGTERM, and kills them if they ignore it.
		killedByTorchrun := strings.Contains(match[2], "SIGKILL") && strings.Contains(log, "forcefully exiting via")
		if killedByTorchrun || strings.Contains(match[2], "SIGTERM") {
			continue
		}

		killed := &LogError{
			failure:  f,
			line:     textutil.FirstLine(match[2]),
			rank:     parseRank(match[1]),
			location: workerhook.CrashLocation(log, match[2]),
		}
		// After one rank's error, NCCL's watchdog aborts the others too.
		if !strings.Contains(killed.line, "SIGABRT") {
			killed.multipleRanks = slices.ContainsFunc(matches, func(other []string) bool { return other[1] != match[1] && other[2] == match[2] })
		}

		return killed
	}

	return nil
}

// Explain returns a copy of a failure that names the error. It returns nil if the log belongs to another failure.
func (e *LogError) Explain(f *trainer.Failure) *trainer.Failure {
	sameExit := f.Pod == e.failure.Pod && f.Container == e.failure.Container && f.Time.Equal(&e.failure.Time)
	if !sameExit || !needsLog(f) {
		return nil
	}

	explained := f.DeepCopy()
	explained.Message = e.line
	explained.Rank = e.rank
	explained.MultipleRanks = e.multipleRanks
	if e.location != "" {
		explained.Message = textutil.FirstLine(textutil.Truncate(e.line, maxErrorBeforeLocation) + " at " + e.location)
	}

	switch {
	case f.Reason != trainer.FailureError && f.Reason != trainer.FailurePeerFailed: // It is already classified.
	case peerErrorRegexp.MatchString(e.line):
		explained.Reason = trainer.FailurePeerFailed
	default:
		explained.Reason = trainer.FailureError
		ClassifyHardwareError(explained, e.line)
	}

	return explained
}

// firstSubmatch returns the text of the only group that matches, or "".
func firstSubmatch(alternatives *regexp.Regexp, text string) string {
	match := alternatives.FindStringSubmatch(text)
	if match == nil {
		return ""
	}

	return strings.Join(match[1:], "")
}

func parseRank(digits string) *int32 {
	rank, err := strconv.ParseInt(digits, 10, 32)
	if err != nil {
		return nil
	}

	return new(int32(rank))
}
