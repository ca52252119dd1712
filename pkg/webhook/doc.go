// Package webhook serves the admission webhooks for TrainJobs and runtimes.
//
// It handles HTTP, AdmissionReviews and JSON patches, and looks up the objects needed for admission
// decisions. Package validation implements the rules, and package cert manages the serving
// certificate.
//
// Requests are evaluated against informer caches. A cache can be stale, so before denying a request
// because of another object, the webhook reads that object from the API server.
package webhook
