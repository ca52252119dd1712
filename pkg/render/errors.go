package render

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/trainjob/controller/pkg/util/textutil"
)

const (
	// maxErrorBytes keeps an Error within the 1024-byte limit for event messages.
	maxErrorBytes = 960
	// maxValueBytes limits how much of an invalid value is quoted in a message.
	maxValueBytes = 100
)

// OriginPatchable is the Origin of errors in a runtime that can be fixed with a TrainJob's runtimePatches.
const OriginPatchable = "patchable"

// Error reports why a TrainJob cannot be rendered. Paths under spec.template, spec.mlPolicy,
// spec.podGroupPolicy and spec.scheduling refer to the runtime, and all other paths refer to the
// TrainJob.
type Error struct {
	// Runtime is the kind and name of the runtime.
	Runtime string
	// Errs holds the errors in field order.
	Errs field.ErrorList
}

// Error returns a message that lists the errors, truncated to maxErrorBytes.
func (e *Error) Error() string {
	var b strings.Builder
	// The runtime is not at fault if only the TrainJob's name is invalid.
	if len(e.Errs) != 1 || e.Errs[0].Field != namePath.String() {
		fmt.Fprintf(&b, "failed to render from %s: ", textutil.TruncateValue(e.Runtime, 2*maxValueBytes))
	}
	for i, err := range e.Errs {
		text := err.Error()
		rest := fmt.Sprintf("; and %d more", len(e.Errs)-i)
		if i > 0 {
			if b.Len()+len("; ")+len(text)+len(rest) > maxErrorBytes {
				b.WriteString(rest)
				break
			}
			b.WriteString("; ")
		}

		b.WriteString(textutil.TruncateValue(text, maxErrorBytes-b.Len()-len(rest)))
	}

	return b.String()
}

// newNotFoundError is field.NotFound with a detail message.
func newNotFoundError(path *field.Path, name, detail string) *field.Error {
	err := field.NotFound(path, textutil.TruncateValue(name, maxValueBytes))
	err.Detail = detail
	return err
}

// tooLarge converts an error about the size of an object, which can be nil, to a field error.
func tooLarge(path *field.Path, object string, err error) field.ErrorList {
	if err == nil {
		return nil
	}
	return field.ErrorList{field.Forbidden(path, fmt.Sprintf("%s is too large: %v", object, err))}
}
