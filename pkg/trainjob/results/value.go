package results

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
)

const (
	// MaxMetrics limits the number of stored metrics, because they increase the memory usage of every
	// TrainJob informer cache.
	MaxMetrics = 64
	// MaxLength is the CRD's limit for the name and the value of a metric, in characters.
	MaxLength = 64
)

var tensorRegexp = regexp.MustCompile(`^tensor\(\[*([-+.\w]+)\]*(?:, \w+=.*)?\)$`)

// UnwrapTensor returns the number in the text of a PyTorch tensor with one element, such as
// "tensor(0.1000, device='cuda:0')", which the Kubeflow SDK sends. It returns any other text unchanged.
func UnwrapTensor(text string) string {
	if match := tensorRegexp.FindStringSubmatch(text); match != nil {
		return match[1]
	}

	return text
}

// Number returns the value of a metric, which can be NaN or infinite, and reports whether it is a number.
func Number(text string) (float64, bool) {
	text = UnwrapTensor(strings.TrimSpace(text))
	if text == "-nan" { // C's printf writes the sign of a NaN.
		return math.NaN(), true
	}
	value, err := strconv.ParseFloat(text, 64)

	return value, err == nil || errors.Is(err, strconv.ErrRange)
}

// stringOrNonFiniteRegexp also matches strings, so that it matches nothing inside of them.
var stringOrNonFiniteRegexp = regexp.MustCompile(`"(?:[^"\\]|\\.)*"?|NaN|-?Infinity`)

// QuoteNonFinite turns the bare NaN, Infinity and -Infinity of Python's json module into JSON strings.
func QuoteNonFinite(document []byte) []byte {
	return stringOrNonFiniteRegexp.ReplaceAllFunc(document, func(match []byte) []byte {
		if match[0] == '"' {
			return match
		}

		return strconv.AppendQuote(nil, string(match))
	})
}
