// Package samples groups the workers of a TrainJob by where their main threads spend their time.
package samples
