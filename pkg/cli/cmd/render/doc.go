// Package render implements the render command, which validates a TrainJob and prints its objects.
package render
