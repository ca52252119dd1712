// Package jobcount counts the TrainJobs in a cache, for the metrics that say how many
// there are: by state, by runtime, by framework, by what keeps them waiting and by the
// timer that runs for them.
//
// It knows TrainJobs and runtimes as the caches hold them. It copies none of them,
// writes nothing, and asks the API server for nothing: it runs at every scrape. What can
// be counted at any time is not kept up to date by events, and cannot drift.
//
// Names of namespaced runtimes are not distinguished, nor are cluster-wide ones beyond the
// first hundred, so that users cannot make any number of series.
package jobcount
