// Package frozen holds what released versions have stored and documented, and tests that today's
// code still reads the data and has the names. See testdata/README.md for the files, and
// CONTRIBUTING.md for how to add a format version.
//
// The package test/integration/upgrade records the data, and continues the recorded TrainJobs on
// a control plane.
package frozen
