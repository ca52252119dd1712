package workerhook

import (
	"fmt"
	"path"
	"regexp"
)

var (
	// crashSignalRegexp matches the signals for which Python's faulthandler logs a stack.
	crashSignalRegexp = regexp.MustCompile(`SIG(SEGV|FPE|ABRT|BUS|ILL)`)
	// crashStackRegexp matches the stack of the thread that crashed. Each line can have a prefix from torchrun.
	crashStackRegexp = regexp.MustCompile(`(?:Stack|Current thread .*) \(most recent call first\):\n(?:.*(?:  File "|Garbage-collecting).*\n)*`)
	crashFrameRegexp = regexp.MustCompile(`(?m)  File "([^"\n]+)", line (\d+) in (\S+)$`)
	// libraryRegexp matches the paths of installed packages, the standard library and generated code.
	libraryRegexp = regexp.MustCompile(`-packages/|/lib(64)?/python3|/torchinductor_|^<`)
)

// CrashLocation returns the line at which a worker received a signal such as "SIGSEGV", as in "data.py:17 in decode". The stacks
// in a log do not name their process, so it returns "" unless all of them have the same line.
func CrashLocation(log, signal string) string {
	stacks := crashStackRegexp.FindAllString(log, -1)
	if len(stacks) == 0 || !crashSignalRegexp.MatchString(signal) {
		return ""
	}

	location := locate(stacks[0])
	for _, stack := range stacks[1:] {
		if locate(stack) != location {
			return ""
		}
	}

	return location
}

// locate describes the innermost line of the user's code or, if there is none, the innermost line.
func locate(stack string) string {
	frames := crashFrameRegexp.FindAllStringSubmatch(stack, -1)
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
