package progress

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"slices"
	"time"
	"unicode/utf8"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/validation/field"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/results"
	"github.com/trainjob/controller/pkg/util/textutil"
)

const (
	maxBodyBytes = 64 << 10
	// maxErrors and maxQuotedBytes limit the size of a response.
	maxErrors      = 10
	maxQuotedBytes = 80
)

// updateRequest is the request body of a progress report. A successful response has the same format.
type updateRequest struct {
	TrainerStatus *trainer.TrainerStatus `json:"trainerStatus,omitempty"`
	// Hang is set in a request from the worker hook, which is not a progress report.
	Hang *hangRequest `json:"hang,omitempty"`

	// isReport is true if the request has any other field than hang, even an invalid one.
	isReport bool
}

// hangRequest reports a diagnosis of a hang, renews it, or withdraws it.
type hangRequest struct {
	// Message is the diagnosis, or "" to withdraw it.
	Message string `json:"message"`
	// Since is when the hang began, in seconds since the Unix epoch.
	Since int64 `json:"since"`
	// Attempt is the attempt of the sender, or zero if it is unknown. A pod on a lost node can
	// outlive its attempt.
	Attempt int32 `json:"attempt"`
}

// object is a JSON object whose fields are decoded one by one, so that an invalid field does not
// affect the others.
type object map[string]json.RawMessage

// take removes a field and returns its value. It returns nil if the field is missing or null.
func (o object) take(name string) json.RawMessage {
	value := o[name]
	delete(o, name)
	if string(value) == "null" {
		return nil
	}

	return value
}

// decodeRequest reads the request for the named TrainJob. It always returns the valid fields, and
// returns an error that names the others. now replaces a missing or invalid lastUpdatedTime.
func decodeRequest(w http.ResponseWriter, r *http.Request, name string, now time.Time) (*updateRequest, error) {
	request := &updateRequest{}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBodyBytes))
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return request, apierrors.NewRequestEntityTooLargeError(
			fmt.Sprintf("request body exceeds the limit of %d bytes; reduce the number of metrics", maxBodyBytes))
	}
	if err != nil {
		return request, apierrors.NewBadRequest(fmt.Sprintf("failed to read request body: %v", err))
	}

	var fields object
	if err := utiljson.Unmarshal(results.QuoteNonFinite(body), &fields); err != nil {
		return request, newStatusError(http.StatusUnprocessableEntity, metav1.StatusReasonInvalid, fmt.Sprintf("Invalid payload: %v", err))
	}

	var d decoder
	if raw := fields.take("hang"); raw != nil && utiljson.Unmarshal(raw, &request.Hang) != nil {
		request.Hang = nil
		d.invalid(field.NewPath("hang"), raw, "is reserved for the worker hook")
	}
	if raw := fields.take("trainerStatus"); raw != nil {
		request.isReport = true
		request.TrainerStatus = d.decodeStatus(raw, now)
	}
	if len(fields) > 0 {
		request.isReport = true
		d.rejectUnknown(nil, fields, `put the report in "trainerStatus"`)
	}

	if len(d.errs) > 0 {
		return request, apierrors.NewInvalid(trainjob.Kind, name, d.errs)
	}

	return request, nil
}

// decoder collects the errors of a request. Its rules mirror the CRD's, because the response is
// sent before the status is written.
type decoder struct{ errs field.ErrorList }

func (d *decoder) add(err *field.Error) {
	if len(d.errs) < maxErrors {
		d.errs = append(d.errs, err)
	}
}

func (d *decoder) invalid(path *field.Path, raw json.RawMessage, detail string) {
	var value any = raw
	if len(raw) > maxQuotedBytes {
		value = field.OmitValueType{}
	}
	d.add(field.Invalid(path, value, detail))
}

func (d *decoder) rejectUnknown(parent *field.Path, fields object, fix string) {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		d.add(field.Forbidden(parent.Child(textutil.TruncateValue(name, maxQuotedBytes)), "unknown field: "+fix))
	}
}

// decodeStatus returns the valid fields of trainerStatus, or nil if it has none.
func (d *decoder) decodeStatus(raw json.RawMessage, now time.Time) *trainer.TrainerStatus {
	path := field.NewPath("trainerStatus")
	var fields object
	if utiljson.Unmarshal(raw, &fields) != nil {
		d.invalid(path, raw, "must be an object")
		return nil
	}

	status := &trainer.TrainerStatus{
		ProgressPercentage:        d.decodeInteger(path, fields, "progressPercentage", 100),
		EstimatedRemainingSeconds: d.decodeInteger(path, fields, "estimatedRemainingSeconds", math.MaxInt32),
		Metrics:                   d.decodeMetrics(path.Child("metrics"), fields.take("metrics")),
		LastUpdatedTime:           d.decodeTime(path.Child("lastUpdatedTime"), fields.take("lastUpdatedTime")),
	}
	d.rejectUnknown(path, fields, "use progressPercentage, estimatedRemainingSeconds, metrics or lastUpdatedTime")

	if status.LastUpdatedTime.IsZero() {
		if status.ProgressPercentage == nil && status.EstimatedRemainingSeconds == nil && len(status.Metrics) == 0 {
			return nil
		}
		status.LastUpdatedTime = metav1.NewTime(now)
	}

	return status
}

// decodeInteger takes a field whose value is from zero to limit. It returns nil if the field is
// missing or invalid.
func (d *decoder) decodeInteger(parent *field.Path, fields object, name string, limit int32) *int32 {
	raw := fields.take(name)
	if raw == nil {
		return nil
	}

	var value int32
	if utiljson.Unmarshal(raw, &value) != nil || value < 0 || value > limit {
		d.invalid(parent.Child(name), raw, fmt.Sprintf("must be an integer between 0 and %d", limit))
		return nil
	}

	return &value
}

// decodeTime returns the zero time if the value is missing or invalid.
func (d *decoder) decodeTime(path *field.Path, raw json.RawMessage) metav1.Time {
	var value metav1.Time
	switch {
	case raw == nil:
		d.add(field.Required(path, "must specify when the values were observed"))
	case utiljson.Unmarshal(raw, &value) != nil || value.IsZero():
		d.invalid(path, raw, "must be a time in RFC 3339 format, such as 2026-01-02T15:04:05Z")
	case value.UTC().Year() < 1: // Such a timestamp cannot be serialized as RFC 3339 in UTC.
		d.invalid(path, raw, "must not be before the year 1")
	default:
		return value
	}

	return metav1.Time{}
}

// decodeMetrics returns the valid metrics, up to results.MaxMetrics.
func (d *decoder) decodeMetrics(path *field.Path, raw json.RawMessage) []trainer.Metric {
	var items []json.RawMessage
	if raw != nil && utiljson.Unmarshal(raw, &items) != nil {
		d.invalid(path, raw, "must be a list of objects with a name and a value")
	}

	var metrics []trainer.Metric
	for i, item := range items {
		if len(metrics) == results.MaxMetrics {
			d.add(field.TooMany(path, len(items), results.MaxMetrics))
			break
		}

		var fields object
		_ = utiljson.Unmarshal(item, &fields) // Any other type has no name.
		metric := trainer.Metric{Name: metricText(fields.take("name")), Value: metricText(fields.take("value"))}
		if metric.Name == "" || metric.Value == "" {
			d.invalid(path.Index(i), item, fmt.Sprintf("must have a name and a value, as strings or numbers of 1 to %d characters", results.MaxLength))
			continue
		}

		metrics = append(metrics, metric)
		d.rejectUnknown(path.Index(i), fields, "a metric has only a name and a value")
	}

	return metrics
}

// metricText returns a string, a number as it was written, or the number in a tensor. It returns ""
// for any other value, and for one that is too long.
func metricText(raw json.RawMessage) string {
	var text string
	var number json.Number
	if json.Unmarshal(raw, &text) != nil && json.Unmarshal(raw, &number) == nil {
		text = number.String()
	}
	text = results.UnwrapTensor(text)
	if utf8.RuneCountInString(text) > results.MaxLength {
		return ""
	}

	return text
}
