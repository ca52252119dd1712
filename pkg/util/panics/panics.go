package panics

import (
	"errors"
	"fmt"
	"runtime/debug"

	"k8s.io/klog/v2"
)

// ErrPanicked omits the panic's value, which can quote text that has not been masked yet.
var ErrPanicked = errors.New("internal error: recovered from a panic")

// Catch calls f. If f panics, Catch logs the stack and returns ErrPanicked. f must release its
// locks with defer.
func Catch(logger klog.Logger, f func()) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			logger.Error(nil, "Recovered from a panic", "panic", fmt.Sprint(cause), "stack", string(debug.Stack()))
			err = ErrPanicked
		}
	}()

	f()

	return nil
}
