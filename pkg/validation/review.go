package validation

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/trainjob/controller/pkg/util/textutil"
)

const (
	// maxErrors and maxWarnings limit the size of a response.
	maxErrors   = 20
	maxWarnings = 20
	// maxValueBytes limits how much of an invalid value is quoted in a message.
	maxValueBytes = 100
)

var (
	specPath        = field.NewPath("spec")
	trainerPath     = specPath.Child("trainer")
	patchesPath     = specPath.Child("runtimePatches")
	runtimeRefPath  = specPath.Child("runtimeRef")
	runtimeNamePath = runtimeRefPath.Child("name")
	templatePath    = specPath.Child("template", "spec")
	jobsPath        = templatePath.Child("replicatedJobs")
)

// Review is the result of validating one object.
type Review struct {
	// Errors cause the object to be rejected.
	Errors field.ErrorList
	// Warnings are returned to the client, whether or not the object is accepted.
	Warnings []string
}

// warn adds a warning. One that truncate removes is only counted, because each can quote the same long name.
func (r *Review) warn(path *field.Path, format string, args ...any) {
	var warning string
	if len(r.Warnings) < maxWarnings {
		warning = path.String() + ": " + fmt.Sprintf(format, args...)
	}
	r.Warnings = append(r.Warnings, warning)
}

// truncate limits the number of errors and warnings, and the length of quoted values.
func (r Review) truncate() Review {
	if more := len(r.Errors) - maxErrors; more > 0 {
		r.Errors = append(r.Errors[:maxErrors:maxErrors], &field.Error{
			Type:   field.ErrorTypeForbidden,
			Field:  r.Errors[maxErrors].Field,
			Detail: fmt.Sprintf("too many errors (%d not shown)", more),
		})
	}

	for _, err := range r.Errors {
		if value, ok := err.BadValue.(string); ok {
			err.BadValue = truncateValue(value)
		}
	}

	if more := len(r.Warnings) - maxWarnings; more > 0 {
		r.Warnings = append(r.Warnings[:maxWarnings:maxWarnings], fmt.Sprintf("and %d more warnings", more))
	}

	return r
}

func truncateValue(value string) string { return textutil.TruncateValue(value, maxValueBytes) }

func invalidf(path *field.Path, value, format string, args ...any) *field.Error {
	return field.Invalid(path, truncateValue(value), fmt.Sprintf(format, args...))
}

func notFoundf(path *field.Path, value, format string, args ...any) *field.Error {
	err := field.NotFound(path, truncateValue(value))
	err.Detail = fmt.Sprintf(format, args...)
	return err
}

// isRuntimeError reports whether an error is about a field of the runtime rather than the TrainJob.
func isRuntimeError(err *field.Error) bool {
	fields := []string{"spec.template", "spec.mlPolicy", "spec.podGroupPolicy", "spec.scheduling", "spec.runPolicy"}
	return slices.ContainsFunc(fields, func(prefix string) bool { return strings.HasPrefix(err.Field, prefix) })
}
