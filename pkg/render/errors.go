package render

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/trainjob/controller/pkg/trainjob"
)

const (
	// maxErrorBytes bounds what Error returns: it becomes the message of a condition
	// and of an event, and events end at 1024 bytes.
	maxErrorBytes = 960
	// maxValueBytes bounds what one wrong value takes of it.
	maxValueBytes = 100
)

// Error says why a TrainJob cannot be built from a runtime. Paths that begin with
// spec.template, spec.mlPolicy or spec.podGroupPolicy are of the runtime, all others
// of the TrainJob; each error says what to do about it.
type Error struct {
	// Runtime is kind and name of the runtime.
	Runtime string
	// Errs are all errors found, in the order of the documents.
	Errs field.ErrorList
}

// Error lists the errors as far as they fit.
func (e *Error) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "cannot be built from %s: ", trainjob.ClipValue(e.Runtime, 2*maxValueBytes))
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
		b.WriteString(trainjob.ClipValue(text, maxErrorBytes-b.Len()-len(rest)))
	}
	return b.String()
}

// notFound is an error about a name that leads nowhere.
func notFound(path *field.Path, name, remedy string) *field.Error {
	err := field.NotFound(path, trainjob.ClipValue(name, maxValueBytes))
	err.Detail = remedy
	return err
}
