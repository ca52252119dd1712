package progress

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"unicode/utf8"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
)

const (
	maxBodyBytes = 64 << 10
	// maxMetrics and maxMetricLength (in characters) must match the limits in the CRD.
	maxMetrics      = 256
	maxMetricLength = 64
	// maxStoredMetrics limits the number of stored metrics, because they increase the memory usage
	// of every TrainJob informer cache.
	maxStoredMetrics = 64
)

// updateRequest is the request body of a progress report. A successful response has the same format.
type updateRequest struct {
	TrainerStatus *trainer.TrainerStatus `json:"trainerStatus,omitempty"`
	// Hang is set in a request from the worker hook, which is not a progress report.
	Hang *hangRequest `json:"hang,omitempty"`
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

// decodeRequest reads and validates the report for the named TrainJob. It drops invalid and excess metrics
// and sets a Warning header, rather than rejecting the entire report.
func decodeRequest(w http.ResponseWriter, r *http.Request, name string) (*updateRequest, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBodyBytes))
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, apierrors.NewRequestEntityTooLargeError(
			fmt.Sprintf("request body exceeds the limit of %d bytes; reduce the number of metrics", maxBodyBytes))
	}
	if err != nil {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("failed to read request body: %v", err))
	}

	var report struct {
		TrainerStatus *struct {
			trainer.TrainerStatus
			// Metrics shadows the embedded field, so that a metric of the wrong type does not cause
			// the report to be rejected.
			Metrics json.RawMessage `json:"metrics"`
		} `json:"trainerStatus"`
		Hang *hangRequest `json:"hang"`
	}

	if err := utiljson.Unmarshal(body, &report); err != nil {
		return nil, newStatusError(http.StatusUnprocessableEntity, metav1.StatusReasonInvalid, fmt.Sprintf("Invalid payload: %v", err))
	}
	if report.Hang != nil || report.TrainerStatus == nil {
		return &updateRequest{Hang: report.Hang}, nil
	}

	status := report.TrainerStatus.TrainerStatus
	if errs := validateStatus(&status); len(errs) > 0 {
		return nil, apierrors.NewInvalid(trainjob.Kind, name, errs)
	}

	if status.Metrics, err = decodeMetrics(report.TrainerStatus.Metrics); err != nil {
		if warning, err := utilnet.NewWarningHeader(299, "", err.Error()); err == nil {
			w.Header().Set("Warning", warning)
		}
	}

	return &updateRequest{TrainerStatus: &status}, nil
}

// decodeMetrics returns the metrics to store. If any are dropped, it also returns an error for the
// first dropped metric.
func decodeMetrics(raw json.RawMessage) (kept []trainer.Metric, firstErr error) {
	var items []json.RawMessage
	if len(raw) > 0 && json.Unmarshal(raw, &items) != nil {
		return nil, errors.New("dropped trainerStatus.metrics: must be a list of objects with a name and a value")
	}

	valid := func(text string) bool { return text != "" && utf8.RuneCountInString(text) <= maxMetricLength }
	for i, item := range items {
		if i == maxMetrics || len(kept) == maxStoredMetrics {
			if firstErr == nil {
				firstErr = fmt.Errorf("dropped trainerStatus.metrics[%d:]: must have at most %d items", i, maxStoredMetrics)
			}
			break
		}

		var metric trainer.Metric
		if utiljson.Unmarshal(item, &metric) == nil && valid(metric.Name) && valid(metric.Value) {
			kept = append(kept, metric)
		} else if firstErr == nil {
			firstErr = fmt.Errorf("dropped trainerStatus.metrics[%d] (%.64q): name and value must be strings of 1 to %d characters",
				i, metric.Name, maxMetricLength)
		}
	}

	return kept, firstErr
}

// validateStatus mirrors the CRD validation rules, because the response is sent before the status is written.
func validateStatus(status *trainer.TrainerStatus) field.ErrorList {
	path := field.NewPath("status", "trainerStatus")
	remaining := ptr.Deref(status.EstimatedRemainingSeconds, 0)
	errs := apivalidation.ValidateNonnegativeField(int64(remaining), path.Child("estimatedRemainingSeconds"))
	if percent := ptr.Deref(status.ProgressPercentage, 0); percent < 0 || percent > 100 {
		errs = append(errs, field.Invalid(path.Child("progressPercentage"), percent, validation.InclusiveRangeError(0, 100)))
	}

	if updated := status.LastUpdatedTime; updated.IsZero() {
		errs = append(errs, field.Required(path.Child("lastUpdatedTime"), "must specify when the values were observed"))
	} else if updated.UTC().Year() < 1 { // Such a timestamp cannot be serialized as RFC 3339 in UTC.
		errs = append(errs, field.Invalid(path.Child("lastUpdatedTime"), updated, "must not be before the year 1"))
	}

	return errs
}
