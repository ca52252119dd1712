// Package timeline reconstructs the phases of a TrainJob and its pods from what the history server
// has recorded. It makes no API calls and does not read the clock.
package timeline
