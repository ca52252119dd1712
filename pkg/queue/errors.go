package queue

import (
	"context"
	"errors"
	"time"

	utilerrors "k8s.io/apimachinery/pkg/util/errors"

	"github.com/trainjob/controller/pkg/apierror"
	"github.com/trainjob/controller/pkg/metrics"
)

// conflictDelay is how long a key waits after a conflict. The object that won
// is on its way to the cache and its event brings the key back before that;
// the delay only covers events that never come.
const conflictDelay = time.Second

// class says what is to be done about a sync that returned an error. The
// order is the order in which the parts of a joined error win: whatever needs
// another try most.
type class int

const (
	classCanceled    class = iota // cut short by the shutdown
	classTerminating              // the namespace is going away
	classConflict                 // the cache is behind
	classDelayed                  // the caller named the time of the next try
	classRefused                  // backoff, an error line now and then
	classError                    // backoff, an error line each time
	classPanic                    // backoff, a bug
)

// result is the label value that a class is counted under.
func (c class) result() metrics.Result {
	return map[class]metrics.Result{
		classCanceled:    metrics.ResultCanceled,
		classTerminating: metrics.ResultTerminating,
		classConflict:    metrics.ResultConflict,
		classDelayed:     metrics.ResultDelayed,
		classRefused:     metrics.ResultError,
		classError:       metrics.ResultError,
		classPanic:       metrics.ResultPanic,
	}[c]
}

// verdict is the class of an error and the time that goes with it: the delay
// of classConflict and classDelayed, the least delay of those with backoff.
type verdict struct {
	class class
	after time.Duration
}

// delayedError is an error for which the sync function has named the time of the next try.
type delayedError struct {
	err   error
	after time.Duration
}

func (e *delayedError) Error() string { return e.err.Error() }
func (e *delayedError) Unwrap() error { return e.err }

// RetryAfter marks an error whose next try makes sense after d and not before,
// without counting as a failure: the delay does not grow. RetryAfter(nil, d) is nil.
func RetryAfter(err error, d time.Duration) error {
	if err == nil {
		return nil
	}
	return &delayedError{err: err, after: d}
}

// panicError is what a sync that panicked is turned into.
type panicError struct {
	value any
	stack []byte
}

func (*panicError) Error() string { return "sync panicked" }

// classify is the one place where it is decided what is done after an error. stopping
// says that the workers are being shut down, which makes a canceled call
// the expected end of a sync instead of a failure.
func classify(err error, stopping bool) verdict {
	var (
		delayed  *delayedError
		panicked *panicError
	)
	if parts := joined(err); len(parts) > 0 {
		return worst(parts, stopping)
	}
	switch {
	case errors.As(err, &panicked):
		return verdict{class: classPanic}
	case errors.As(err, &delayed):
		return verdict{class: classDelayed, after: delayed.after}
	case stopping && errors.Is(err, context.Canceled):
		return verdict{class: classCanceled}
	}
	// Zero when the API server suggests nothing; the backoff decides then.
	after := apierror.RetryAfter(err)
	switch meaning := apierror.Of(err); {
	case meaning == apierror.Terminating:
		return verdict{class: classTerminating}
	case meaning == apierror.Conflict:
		return verdict{class: classConflict, after: conflictDelay}
	case meaning.Refusal():
		return verdict{class: classRefused, after: after}
	}
	return verdict{class: classError, after: after}
}

// worst is the verdict on the part that most needs another try. Parts of the
// same class wait for the last of them.
func worst(parts []error, stopping bool) verdict {
	var result verdict
	for _, part := range parts {
		if part == nil {
			continue
		}
		v := classify(part, stopping)
		if v.class > result.class || v.class == result.class && v.after > result.after {
			result = v
		}
	}
	return result
}

// joined returns the parts of an error made of several, below any wrapping by
// fmt.Errorf but not below a time chosen for the whole.
func joined(err error) []error {
	for ; err != nil; err = errors.Unwrap(err) {
		switch e := err.(type) {
		case *delayedError:
			return nil
		case interface{ Unwrap() []error }:
			return e.Unwrap()
		case utilerrors.Aggregate:
			return e.Errors()
		}
	}
	return nil
}
