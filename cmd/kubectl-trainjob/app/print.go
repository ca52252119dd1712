package app

import (
	"encoding/json"
	"fmt"
	"io"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"sigs.k8s.io/yaml"
)

// printAs writes data as JSON or YAML, or, with no format given, as text.
func printAs(out io.Writer, format string, data any, text func(io.Writer) error) error {
	switch format {
	case "":
		return text(out)
	case "json":
		encoder := json.NewEncoder(out)
		encoder.SetIndent("", "  ")
		return encoder.Encode(data)
	case "yaml":
		written, err := yaml.Marshal(data)
		if err != nil {
			return err
		}
		_, err = out.Write(written)
		return err
	}
	return fmt.Errorf("--output=%s: give json or yaml", format)
}

// seconds is a number of seconds as people say it.
func seconds(n int64) string {
	return duration.HumanDuration(time.Duration(min(n, 1<<33)) * time.Second)
}

// ago is how long a time lies back.
func ago(at metav1.Time, now time.Time) string {
	if at.IsZero() {
		return "unknown"
	}
	return duration.HumanDuration(now.Sub(at.Time))
}

// writer remembers the first error, so that a screen can be written line by line.
type writer struct {
	to  io.Writer
	err error
}

func (w *writer) f(format string, args ...any) {
	if w.err == nil {
		_, w.err = fmt.Fprintf(w.to, format, args...)
	}
}
