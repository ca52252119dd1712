package errortext

import (
	"fmt"
	"path"
	"regexp"
	"strings"
)

// dumpPrefix precedes the stacks that Python's faulthandler logs for one process.
const dumpPrefix = "Fatal Python error: "

var (
	// crashSignalRegexp matches the signals for which Python's faulthandler logs a stack.
	crashSignalRegexp = regexp.MustCompile(`SIG(SEGV|FPE|ABRT|BUS|ILL)`)
	// crashStackRegexp matches the stack of one thread. Each line can have a prefix from torchrun.
	crashStackRegexp = regexp.MustCompile(
		`(?:Stack|(?:Current thread|Thread) 0x.*) \(most recent call first\):\n(?:.*(?:  File "|Garbage-collecting).*\n)*`)
	// otherThreadsRegexp matches the stacks of threads that did not crash, and the start of the
	// stack that follows them.
	otherThreadsRegexp = regexp.MustCompile(`(?m)(?:^Thread 0x.*\n(?:  .*\n)*\n)+(Thread 0x|Current thread 0x)`)
	crashFrameRegexp   = regexp.MustCompile(`(?m)  File "([^"\n]+)", line (\d+) in (\S+)$`)
	// libraryRegexp matches the paths of installed packages, the standard library and generated code.
	libraryRegexp = regexp.MustCompile(`-packages/|/lib(64)?/python3|/torchinductor_|/trainjob-hook/|^<`)
)

// crashLocation returns the line at which a worker received a signal such as "SIGSEGV", as in
// "data.py:17 in decode". The stacks in a log do not name their process, so it returns "" unless
// all of them have the same line.
func crashLocation(log, signal string) string {
	dumps := strings.Split(log, dumpPrefix)[1:]
	if len(dumps) == 0 || !crashSignalRegexp.MatchString(signal) {
		return ""
	}

	location := locate(dumps[0])
	for _, dump := range dumps[1:] {
		if locate(dump) != location {
			return ""
		}
	}

	return location
}

// firstCrashLocation is like crashLocation, for a log that starts with the last line that the
// worker printed before it crashed.
func firstCrashLocation(log string) string {
	_, dumps, _ := strings.Cut(log, dumpPrefix)
	first, _, _ := strings.Cut(dumps, dumpPrefix)

	return locate(first)
}

// OmitOtherThreads keeps only the thread that crashed and the main thread in the stacks of a log. A
// worker has dozens of threads, whose stacks would push its error out of the saved log.
func OmitOtherThreads(log string) string {
	before, dumps, found := strings.Cut(log, dumpPrefix)
	if !found {
		return log
	}

	return before + dumpPrefix + otherThreadsRegexp.ReplaceAllString(dumps, "(Other threads are omitted.)\n\n$1")
}

// locate describes the innermost line of the user's code in the stacks of one process or, if there
// is none, the innermost line. It searches the thread that crashed, which has no stack if it is a
// native one, and then the main thread, which is listed last.
func locate(dump string) string {
	var frames [][]string
	stacks := crashStackRegexp.FindAllString(dump, -1)
	truncated := strings.Contains(dump, "\n...\n") // Python lists at most 100 threads.
	for i, stack := range stacks {
		isMain := i == len(stacks)-1 && !truncated
		if isMain || strings.HasPrefix(stack, "Current") {
			frames = append(frames, crashFrameRegexp.FindAllStringSubmatch(stack, -1)...)
		}
	}
	if len(frames) == 0 {
		return ""
	}

	best := frames[0]
	for _, frame := range frames {
		if !libraryRegexp.MatchString(frame[1]) {
			best = frame
			break
		}
	}

	return fmt.Sprintf("%s:%s in %s", path.Base(best[1]), best[2], best[3])
}
