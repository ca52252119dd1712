// Package page shows an archive of TrainJobs in a browser, and as JSON to programs. It also
// takes the audit events that tell who has deleted a job.
//
// It knows how a life is shown: as a list, a timeline, a curve, a difference. What a job's
// objects mean is decided in package inspect, who may see it in package access. Everything a
// page needs is within the binary: no build chain, no other site. Names and messages are
// other people's text, and are shown as text: html/template escapes them, and the browser is
// allowed to run nothing but the two files in static.
package page
