// Package collect watches TrainJobs and what belongs to them, and hands what it learns to an
// archive.
//
// It knows which objects tell a job's story, how they lead to their job, and what of them must
// not be kept: secrets are masked, and the rest is cut down, before an object enters a cache.
// It only reads, through clients of its own, so that the controller notices nothing of it. It
// must not know how the archive keeps things, nor how they are shown.
//
// Nothing is lost while the archive takes nothing for a while: what it has not taken is
// offered again. What goes while nobody watches is known by its absence from the first list.
package collect
