// Package results handles the metrics of a model: it parses their values, reads the result in a
// termination message, and merges that result and progress reports into status.trainerStatus.
// docs/reference/results.md specifies the formats and the rules.
package results
