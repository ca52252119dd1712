package collect

import (
	"context"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"github.com/trainjob/controller/pkg/history"
)

const (
	// batch is of how many jobs changes are written at a time.
	batch = 200
	// mostPending is of how many jobs changes wait while the archive takes none. Of more, those
	// are dropped that can be read again from the caches: all but the last ones of jobs.
	mostPending = 20_000
)

// Run watches and writes until the context ends. What has been learned by then is written.
func (c *Collector) Run(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	for _, i := range c.informers {
		all.Go(func() { i.RunWithContext(ctx) })
	}
	if c.logs != nil {
		all.Go(func() { c.logs.run(ctx) })
	}
	ticker := c.clock.NewTicker(c.interval)
	defer ticker.Stop()
	counted := false
	failing := time.Time{}
	for ended := false; !ended; {
		select {
		case <-ticker.C():
		case <-ctx.Done():
			ended = true
		}
		// The last write is not to be cut short by what has ended everything else.
		err := c.write(context.WithoutCancel(ctx))
		if err == nil && !counted && c.synced() {
			err = c.count(ctx)
			counted = err == nil
		}
		failing = c.report(ctx, failing, err)
	}
}

// report logs the first failure, and the end of failing; it returns since when that lasts.
func (c *Collector) report(ctx context.Context, since time.Time, err error) time.Time {
	logger := klog.FromContext(ctx)
	switch {
	case err != nil && since.IsZero():
		logger.Error(err, "The archive takes nothing; what happens is kept in memory until it does")
		return c.clock.Now()
	case err == nil && !since.IsZero():
		logger.Info("The archive takes changes again", "after", c.clock.Since(since).Round(time.Second))
		return time.Time{}
	}
	return since
}

func (c *Collector) synced() bool { return c.Waiting() == nil }

// count compares the jobs that are there with those that the archive takes for living: the
// rest has gone while nobody watched.
func (c *Collector) count(ctx context.Context) error {
	there := sets.New[types.UID]()
	for _, obj := range c.trainJobs.GetStore().List() {
		if change, ok := obj.(interface{ GetUID() types.UID }); ok {
			there.Insert(change.GetUID())
		}
	}
	n, err := c.archive.Vanished(ctx, there, c.clock.Now())
	if err == nil && n > 0 {
		klog.FromContext(ctx).Info("TrainJobs have gone while the archive was away: what was last seen of them is kept", "count", n)
	}
	return err
}

// write hands over what waits, batch by batch. What is not taken goes on waiting.
func (c *Collector) write(ctx context.Context) error {
	c.mu.Lock()
	c.owners.forget(c.clock.Now())
	waiting := c.pending
	c.pending = map[types.UID]*pending{}
	again := c.dropped
	c.mu.Unlock()
	changes := make([]history.Change, 0, len(waiting))
	for _, p := range waiting {
		changes = append(changes, p.change())
	}
	for some := range slices.Chunk(changes, batch) {
		if err := c.archive.Write(ctx, some); err != nil {
			c.requeue(waiting)
			return err
		}
		for i := range some {
			delete(waiting, some[i].UID)
		}
	}
	if again {
		c.readAgain()
	}
	return nil
}

// requeue has changes wait that were not taken, below those that have come since.
func (c *Collector) requeue(waiting map[types.UID]*pending) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for uid, p := range waiting {
		if newer := c.pending[uid]; newer != nil {
			change := newer.change()
			p.add(&change)
		}
		c.pending[uid] = p
	}
	for uid, p := range c.pending {
		if len(c.pending) <= mostPending {
			break
		}
		if p.Summary.End == "" {
			delete(c.pending, uid)
			c.dropped = true
		}
	}
}

// readAgain goes through the caches for what has been dropped.
func (c *Collector) readAgain() {
	c.mu.Lock()
	c.dropped = false
	c.mu.Unlock()
	for _, i := range c.informers {
		for _, obj := range i.GetStore().List() {
			i.see(obj, false)
		}
	}
}
