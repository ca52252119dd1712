// Package access decides who may see what of the archive, by asking Kubernetes: whoever may
// get the TrainJobs of a namespace may see those that it has had.
//
// It knows how a request says who it comes from: by a bearer token, which the API server
// reviews, or by the word of a front proxy, which shows a certificate. Where neither is set up,
// only this machine itself is answered. It keeps answers for a minute and nothing for longer.
// It must not know what is shown.
package access
