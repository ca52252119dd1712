package errortext

import (
	"regexp"
	"strings"

	"github.com/trainjob/controller/pkg/util/textutil"
)

// deviceAssert is all that CUDA's error says about a failed assertion in a kernel.
const deviceAssert = "device-side assert triggered"

// maxAssertionBytes leaves space for the error and its location in a one-line summary.
const maxAssertionBytes = 120

// kernelAssertionRegexp matches the line that the driver prints for each thread whose assertion has
// failed, and captures the condition.
var kernelAssertionRegexp = regexp.MustCompile("thread: \\[[\\d,]+\\] Assertion `(.+?)` failed")

// KernelAssertion returns the condition of the first failed assertion of a CUDA kernel in a log, or "".
func KernelAssertion(log string) string {
	condition := firstSubmatch(kernelAssertionRegexp, log)
	return strings.Clone(textutil.Truncate(textutil.FirstLine(condition), maxAssertionBytes))
}

// AddKernelAssertion inserts a result of KernelAssertion into CUDA's error for it. It returns any
// other message as it is.
func AddKernelAssertion(message, assertion string) string {
	if assertion == "" || strings.Contains(message, deviceAssert+": `") {
		return message
	}

	return strings.Replace(message, deviceAssert, deviceAssert+": `"+assertion+"`", 1)
}
