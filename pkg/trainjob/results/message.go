package results

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob/termination"
	"github.com/trainjob/controller/pkg/util/redact"
	"github.com/trainjob/controller/pkg/util/textutil"
)

const header = termination.MetricsHeader

// Result is what a training container that has succeeded reports in its termination message. The
// training code can write anything there, so a Result must only affect its own TrainJob.
type Result struct {
	// Metrics has only names and values.
	Metrics []trainer.Metric
	// Warning describes what Metrics lacks, or is "". It has no secrets or control characters.
	Warning string
	// TrainedApart is true if the workers have run optimizer steps without a process group.
	TrainedApart bool
}

// Parse returns the last result in a termination message, or nil if it has none. It keeps the values that
// precede an error, because the kubelet cuts off the end of a message that exceeds its share of the pod's limit.
func Parse(message string) *Result {
	_, trainedApart := termination.CutApart(message)
	_, rest, found := strings.CutLast(message, header)
	if !found && trainedApart {
		return &Result{TrainedApart: true}
	}
	if !found {
		return nil
	}
	warning, document, _ := strings.Cut(rest, "\n")

	metrics, omitted, complete := parseObject(QuoteNonFinite([]byte(strings.TrimPrefix(document, "\ufeff"))))

	var problems []string
	if warning = strings.TrimSpace(warning); warning != "" {
		problems = append(problems, warning)
	}
	if len(omitted) > 0 {
		problems = append(problems, fmt.Sprintf("the status omits %q, which are not numbers or exceed its limits", omitted))
	}
	if !complete {
		problems = append(problems, fmt.Sprintf("the termination message has only %d valid metrics before it ends or has an error: "+
			"write a shorter JSON object on the line after %s", len(metrics), header))
	}

	return &Result{
		Metrics:      metrics,
		Warning:      strings.Clone(textutil.TruncateMiddle(redact.Sanitize(strings.Join(problems, "; ")))),
		TrainedApart: trainedApart,
	}
}

// parseObject returns the numbers in a JSON object, and the names of those that it omits. Without any
// number, it names all values.
func parseObject(document []byte) (metrics []trainer.Metric, omitted []string, complete bool) {
	decoder := json.NewDecoder(bytes.NewReader(document))
	if start, _ := decoder.Token(); start != json.Delim('{') {
		return nil, nil, false
	}

	var others []string
	for decoder.More() {
		key, err := decoder.Token()
		var raw json.RawMessage
		// A number at the very end may have lost its exponent.
		if err != nil || decoder.Decode(&raw) != nil || decoder.InputOffset() == int64(len(document)) {
			return metrics, omitted, false
		}

		name, _ := key.(string)
		metric := trainer.Metric{Name: name, Value: strings.Trim(string(raw), `"`)}
		isDuplicate := slices.ContainsFunc(metrics, func(other trainer.Metric) bool { return other.Name == name })
		switch _, isNumber := Number(metric.Value); {
		case isValid(metric) && !isDuplicate && len(metrics) < MaxMetrics:
			metrics = append(metrics, metric)
		case isNumber, raw[0] == '{': // An object can have numbers.
			omitted = append(omitted, name)
		default:
			others = append(others, name)
		}
	}
	if len(metrics) == 0 {
		omitted = append(omitted, others...)
	}
	end, _ := decoder.Token()

	return metrics, omitted, end == json.Delim('}')
}

func isValid(metric trainer.Metric) bool {
	_, isNumber := Number(metric.Value)
	isShort := max(utf8.RuneCountInString(metric.Name), utf8.RuneCountInString(metric.Value)) <= MaxLength

	return metric.Name != "" && isNumber && isShort
}
