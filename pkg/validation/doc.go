// Package validation implements defaulting, validation and warnings for TrainJobs and runtimes.
//
// It implements only the checks that CRD schemas cannot express, because the API server applies
// the schema rules before it calls a validating webhook. A TrainJob is validated by rendering it and checking
// the result. An update is rejected only for errors that it introduces, so an existing TrainJob can
// always be suspended, resumed, labeled and deleted.
//
// The package makes no API requests, and only DefaultTrainJob modifies its arguments.
package validation
