// Package app is the archive of TrainJobs as a program: it reads the command line, connects
// the collector with the store, and serves the pages.
//
// It reads from the API server and writes nothing there. The controller does not know that it
// exists, and no job waits for it.
package app
