// Package progress takes what training code reports about itself over HTTP and writes it
// into status.trainerStatus of its TrainJob. Requests and answers are those of Kubeflow
// Trainer's status server, so that its SDK and callbacks work unchanged.
//
// It knows the wire format, whose token counts for which job, and how often a status may
// be written. It knows nothing about how pods come by the address and the token, and it
// touches no other field of a job; nobody else touches this one.
//
// # Who may report
//
// A token counts for one TrainJob, and only if all of this is true:
//
//   - The API server's TokenReview says that it is valid for the audience of this job,
//     belongs to a service account of its namespace, and is bound to a pod.
//   - The pod of that name is still the one of that UID, and belongs to a Job.
//   - Its labels name a JobSet by name and UID, and that JobSet exists.
//   - The controller of that JobSet is the TrainJob, by UID.
//
// So neither another pod that mounts a token with the audience counts, nor a pod of an
// earlier job of the same name. Labels of a pod are what its creator says: whoever may
// create pods as they like in a namespace can make one that looks like a job's.
//
// The verdict is kept until the token expires, by a hash of it, and holds a UID: a job
// made anew under the same name does not inherit it. A new token costs two calls to the
// API server. Who presents tokens that are refused may do so only a few times.
//
// # How often is written
//
// A report is answered as soon as it is taken. It is written at once if it is a job's
// first, or the first that says 100 %; after that at most once in an interval, the latest
// one. "Latest" goes by the reports' own times, those in the future counting as now:
// ranks may report through different replicas, and the one that is behind is answered and
// dropped. What a job has reported before it finished is written at once when it
// finishes; what it reports afterwards is dropped. Reports that wait are written when the
// process stops.
//
// Memory is bounded: by the number of tokens, the number of jobs in the cache, the bytes
// of reports that wait, and the number of connections.
package progress
