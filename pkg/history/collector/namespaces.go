package collector

import (
	"context"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

const (
	// namespaceWaitTimeout is how long to delay writing a TrainJob's changes while its namespace
	// cannot be read.
	namespaceWaitTimeout = 10 * time.Second
	// namespaceReadTimeout limits how long the reads of namespaces delay one flush.
	namespaceReadTimeout = 5 * time.Second
	namespaceReaders     = 16
	maxReadNamespaces    = 10_000
	// maxClockSkew is the maximum tolerated clock skew between API servers. It is less than the
	// five seconds that the namespace controller waits before it deletes a namespace.
	maxClockSkew = 2 * time.Second
)

// NamespaceUID returns the UID of the namespace that has the given name in the cache, which may be
// out of date. It returns "" if there is no such namespace or the cache has not synced.
func (c *Collector) NamespaceUID(name string) types.UID {
	if namespace, err := c.namespaceLister.Get(name); err == nil {
		return namespace.UID
	}
	return ""
}

// namespaceRead is the result of a live read of a namespace.
type namespaceRead struct {
	// uid is empty if the namespace did not exist.
	uid     types.UID
	created time.Time
	// newestJob is the creation time of the newest TrainJob that was observed before the read. A
	// later TrainJob can be in a later namespace with the same name.
	newestJob time.Time
}

// readNamespaces reads the namespaces of the pending TrainJobs that are newer than the last read.
// The informer's watch can be behind, and a TrainJob would then join the history of the team that
// had the name before.
func (c *Collector) readNamespaces(ctx context.Context) {
	newestJobs := map[string]time.Time{}
	c.mu.Lock()
	for _, p := range c.pending {
		job := p.TrainJob
		if job == nil || p.Summary.NamespaceUID != "" {
			continue
		}
		if _, known := c.namespaceUIDForJob(job); !known && !job.CreationTimestamp.Time.Before(newestJobs[job.Namespace]) {
			newestJobs[job.Namespace] = job.CreationTimestamp.Time
		}
	}
	c.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, namespaceReadTimeout)
	defer cancel()

	names := slices.Collect(maps.Keys(newestJobs))
	workqueue.ParallelizeUntil(ctx, namespaceReaders, len(names), func(i int) {
		namespace, err := c.getNamespace(ctx, names[i])
		if err != nil {
			klog.FromContext(ctx).Info("Cannot identify the namespace of new TrainJobs, will retry", "namespace", names[i], "err", err)
			return
		}

		read := namespaceRead{newestJob: newestJobs[names[i]]}
		if namespace != nil {
			read.uid = namespace.UID
			read.created = namespace.CreationTimestamp.Time
		}
		c.namespaceReads.Add(names[i], read)
	})
}

// namespaceUIDForJob returns the UID of the namespace in which job was created, or "" if that
// namespace has been deleted. known is false if readNamespaces has yet to read the namespace.
func (c *Collector) namespaceUIDForJob(job *trainer.TrainJob) (uid types.UID, known bool) {
	cached, found := c.namespaceReads.Get(job.Namespace)
	read, _ := cached.(namespaceRead)
	if !found || job.CreationTimestamp.After(read.newestJob) {
		return "", false
	}

	// The TrainJob's watch is behind, and the name already belongs to a later namespace.
	if job.CreationTimestamp.Add(maxClockSkew).Before(read.created) {
		return "", true
	}

	return read.uid, true
}
