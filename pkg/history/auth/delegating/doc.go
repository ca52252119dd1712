// Package delegating delegates the history server's authentication and authorization to the API
// server, in the same way as an extension API server. A user who can get TrainJobs in a namespace
// can read its history.
//
// A request is authenticated by request headers from a front proxy that presents a client
// certificate, by a client certificate signed by the cluster's client CA, or by a bearer token
// (TokenReview). It is authorized with a SubjectAccessReview. Review results are cached for at most
// one minute.
//
// It is separate from package auth so that the web UI and its tests do not depend on k8s.io/apiserver.
package delegating
