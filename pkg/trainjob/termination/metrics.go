package termination

import "strings"

// MetricsHeader starts the metrics. results.Parse reads their values.
const MetricsHeader = "trainjob-metrics/v1"

// TrimMetrics returns a termination message without its metrics. What remains can be a HookResult.
func TrimMetrics(message string) string {
	before, _, _ := strings.Cut(message, MetricsHeader)

	return before
}
