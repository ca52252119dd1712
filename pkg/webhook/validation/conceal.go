package validation

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"
)

const detailsHint = "for details, run kubectl trainjob render -f FILE"

// Conceal returns a review with the same decision that does not quote the runtime. public is the result of validating the
// same TrainJob without a runtime. Any other error is reduced to the TrainJob's field, and any other warning to a hint.
func (r Review) Conceal(public Review) Review {
	var concealed Review
	for _, err := range r.Errors {
		isSame := func(other *field.Error) bool { return other.Error() == err.Error() }
		if !slices.ContainsFunc(public.Errors, isSame) {
			path, _, _ := strings.Cut(err.Field, "[") // A map key can come from the runtime.
			err = &field.Error{
				Type:     field.ErrorTypeInvalid,
				Field:    path,
				BadValue: field.OmitValueType{},
				Detail:   "not valid with this TrainingRuntime; " + detailsHint,
			}
		}
		if !slices.ContainsFunc(concealed.Errors, isSame) {
			concealed.Errors = append(concealed.Errors, err)
		}
	}
	concealed.Warnings = slices.DeleteFunc(slices.Clone(r.Warnings), func(w string) bool { return !slices.Contains(public.Warnings, w) })
	if len(concealed.Warnings) < len(r.Warnings) {
		concealed.warn(runtimeNamePath, "the TrainJob may not work as intended with this TrainingRuntime; %s", detailsHint)
	}
	return concealed
}
