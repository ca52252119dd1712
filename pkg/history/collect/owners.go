package collect

import (
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// ownerIndex knows to which TrainJob an object belongs that has a JobSet, a Job or a pod above it,
// also for a while after that is gone: the last events and pods come late. Whoever comes before
// his parents waits for them.
type ownerIndex struct {
	jobs map[types.UID]*member
	// waiting for the parent of the key to become known.
	waiting map[types.UID]*orphans
	count   int // of all that wait
}

type member struct {
	job  types.UID
	gone time.Time // zero while it is there
}

type orphans struct {
	since time.Time
	wait  []func(job types.UID)
}

const (
	// patience is how long a gone member is remembered, and how long an orphan waits.
	patience = 5 * time.Minute
	// mostOrphans bounds what waits. Most are warnings about pods that no TrainJob has.
	mostOrphans = 10_000
)

func newOwnerIndex() *ownerIndex {
	return &ownerIndex{jobs: map[types.UID]*member{}, waiting: map[types.UID]*orphans{}}
}

// adopt says that an object belongs to a job, and lets go who has waited for that.
func (f *ownerIndex) adopt(uid, job types.UID) {
	if m := f.jobs[uid]; m != nil {
		m.gone = time.Time{}
		return
	}
	f.jobs[uid] = &member{job: job}
	if o := f.waiting[uid]; o != nil {
		delete(f.waiting, uid)
		f.count -= len(o.wait)
		for _, notify := range o.wait {
			notify(job)
		}
	}
}

// find tells to which job belongs what an object is above of: now, or once that is known.
func (f *ownerIndex) find(uid types.UID, now time.Time, notify func(job types.UID)) {
	if m := f.jobs[uid]; m != nil {
		notify(m.job)
		return
	}
	if f.count >= mostOrphans {
		return
	}
	o := f.waiting[uid]
	if o == nil {
		o = &orphans{since: now}
		f.waiting[uid] = o
	}
	o.wait = append(o.wait, notify)
	f.count++
}

func (f *ownerIndex) markDeleted(uid types.UID, now time.Time) {
	if m := f.jobs[uid]; m != nil {
		m.gone = now
	}
}

// forget those for whom patience has ended. A clock that has gone back makes them wait longer.
func (f *ownerIndex) forget(now time.Time) {
	for uid, m := range f.jobs {
		if !m.gone.IsZero() && now.Sub(m.gone) > patience {
			delete(f.jobs, uid)
		}
	}
	for uid, o := range f.waiting {
		if now.Sub(o.since) > patience {
			delete(f.waiting, uid)
			f.count -= len(o.wait)
		}
	}
}
