package progress

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"time"
	"unicode/utf8"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/validation/field"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
)

const (
	// MaxBody is the most bytes of a report.
	MaxBody = 64 << 10
	// maxMetrics in one report, as in the CRD. Clients that log a lot keep to it, and their
	// progress must not be lost with their metrics, so more than keptMetrics are taken and
	// the rest is left out: every cache of TrainJobs holds them.
	maxMetrics, keptMetrics = 256, 64
	// maxText is the longest name or value of a metric, in characters, as in the CRD.
	maxText = 64
)

// UpdateRequest is the body of a report, and of the answer to one that was taken.
type UpdateRequest struct {
	// TrainerStatus is nil in a report that says nothing.
	TrainerStatus *trainer.TrainerStatus `json:"trainerStatus,omitempty"`
}

var resource = trainer.SchemeGroupVersion.WithResource("trainjobs").GroupResource()

// read decodes the body of a report.
func read(w http.ResponseWriter, r *http.Request) (*UpdateRequest, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, MaxBody))
	if over := (*http.MaxBytesError)(nil); errors.As(err, &over) {
		return nil, apierrors.NewRequestEntityTooLargeError(fmt.Sprintf("the report is larger than %d bytes: send fewer metrics", over.Limit))
	}
	if err != nil {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("read the report: %v", err))
	}
	request := &UpdateRequest{}
	if err := utiljson.Unmarshal(body, request); err != nil {
		return nil, failure(http.StatusUnprocessableEntity, metav1.StatusReasonInvalid, fmt.Sprintf("Invalid payload: %v", err))
	}
	return request, nil
}

// keep leaves out of a report what is too much for a status.
func keep(status *trainer.TrainerStatus) {
	status.Metrics = status.Metrics[:min(len(status.Metrics), keptMetrics)]
}

// check says what the API server would say of the status, which is written only later.
func check(name string, status *trainer.TrainerStatus) error {
	path := field.NewPath("status", "trainerStatus")
	var errs field.ErrorList
	if p := status.ProgressPercentage; p != nil {
		errs = append(errs, within(path.Child("progressPercentage"), *p, 100)...)
	}
	if s := status.EstimatedRemainingSeconds; s != nil {
		errs = append(errs, within(path.Child("estimatedRemainingSeconds"), *s, math.MaxInt32)...)
	}
	metrics := path.Child("metrics")
	if n := len(status.Metrics); n > maxMetrics {
		errs = append(errs, field.TooMany(metrics, n, maxMetrics))
	} else {
		for i, m := range status.Metrics {
			errs = append(errs, text(metrics.Index(i).Child("name"), m.Name)...)
			errs = append(errs, text(metrics.Index(i).Child("value"), m.Value)...)
		}
	}
	switch at := status.LastUpdatedTime; {
	case at.IsZero():
		errs = append(errs, field.Invalid(path, "object", "lastUpdatedTime is required when trainerStatus is present: give the time at which the values were observed"))
	case at.UTC().Year() < 1: // of a zone to the east: it could not be written again
		errs = append(errs, field.Invalid(path.Child("lastUpdatedTime"), at, "is before the year 1: give the time at which the values were observed"))
	}
	if len(errs) > 0 {
		return apierrors.NewInvalid(trainjob.Kind, name, errs)
	}
	return nil
}

func within(path *field.Path, value, most int32) field.ErrorList {
	switch {
	case value < 0:
		return field.ErrorList{field.Invalid(path, value, path.String()+" in body should be greater than or equal to 0")}
	case value > most:
		return field.ErrorList{field.Invalid(path, value, fmt.Sprintf("%s in body should be less than or equal to %d", path, most))}
	}
	return nil
}

func text(path *field.Path, value string) field.ErrorList {
	switch {
	case value == "":
		return field.ErrorList{field.Invalid(path, value, path.String()+" in body should be at least 1 chars long")}
	case utf8.RuneCountInString(value) > maxText:
		return field.ErrorList{field.TooLong(path, "", maxText)}
	}
	return nil
}

// What is answered to reports that are not taken.
var (
	errUnknownPath = failure(http.StatusNotFound, metav1.StatusReasonNotFound,
		"there is nothing here but "+trainjob.ProgressPath("NAMESPACE", "NAME")+": use the address in KUBEFLOW_TRAINER_SERVER_URL as it is")
	errPanicked = failure(http.StatusInternalServerError, metav1.StatusReasonInternalError,
		"internal error of trainjob-controller while taking the report: please report it, with the controller's log")
)

func errMethod(method string) error {
	return failure(http.StatusMethodNotAllowed, metav1.StatusReasonMethodNotAllowed, fmt.Sprintf("progress is reported with POST, not with %s", method))
}

func errNoJob(name string) error { return apierrors.NewNotFound(resource, name) }

func errForbidden(name string, why error) error { return apierrors.NewForbidden(resource, name, why) }

// errTooMany tells when to try again, in whole seconds as HTTP has it.
func errTooMany(message string, wait time.Duration) error {
	return apierrors.NewTooManyRequests(message, int(math.Ceil(wait.Seconds())))
}

// errUnavailable hides what the API server has said, which is for the log.
func errUnavailable(cause error) error {
	err := failure(http.StatusServiceUnavailable, metav1.StatusReasonServiceUnavailable, "the token cannot be checked at the moment: try again")
	err.ErrStatus.Details = &metav1.StatusDetails{RetryAfterSeconds: 5}
	return &causedError{err, cause}
}

// causedError is an answer together with a cause that is only logged.
type causedError struct {
	*apierrors.StatusError
	cause error
}

func (e *causedError) Error() string { return e.ErrStatus.Message + ": " + e.cause.Error() }
func (e *causedError) Unwrap() error { return e.cause }

func failure(code int32, reason metav1.StatusReason, message string) *apierrors.StatusError {
	return &apierrors.StatusError{ErrStatus: metav1.Status{Status: metav1.StatusFailure, Code: code, Reason: reason, Message: message}}
}

// refuse answers with an error, as the API server does.
func refuse(w http.ResponseWriter, err error) {
	status := metav1.Status{Status: metav1.StatusFailure, Code: http.StatusInternalServerError, Reason: metav1.StatusReasonInternalError, Message: "internal error"}
	if known := apierrors.APIStatus(nil); errors.As(err, &known) {
		status = known.Status()
	}
	status.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}
	if d := status.Details; d != nil && d.RetryAfterSeconds > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(int(d.RetryAfterSeconds)))
	}
	answer(w, int(status.Code), &status)
}

func answer(w http.ResponseWriter, code int, body any) {
	encoded, err := json.Marshal(body)
	if err != nil { // a status or a report that was decoded from JSON before
		http.Error(w, "internal error", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = w.Write(append(encoded, '\n')) // a client that has gone away cannot be answered
}
