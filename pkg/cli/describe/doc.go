// Package describe prints the parts of a TrainJob's status that several commands show.
package describe
