package history

import (
	"encoding/json"
	"regexp"
)

// unparsableTimeRegexp matches a JSON value that is a time with a negative year, or with a year of
// more than four digits.
var unparsableTimeRegexp = regexp.MustCompile(`:"(-\d+|\d{5,})-\d\d-\d\dT[0-9:.]+Z"`)

// Unmarshal decodes an object that json.Marshal has encoded, and omits the times that cannot be parsed.
//
// A tenant can store such a time in a TrainJob or an Event. For example, 9999-12-31T23:00:00-05:00
// is valid, but is encoded in UTC, where it is in the year 10000.
func Unmarshal[T any](data []byte, object *T) error {
	if json.Unmarshal(data, object) == nil {
		return nil
	}

	*object = *new(T)
	return json.Unmarshal(unparsableTimeRegexp.ReplaceAll(data, []byte(":null")), object)
}
