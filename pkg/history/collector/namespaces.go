package collector

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

const (
	// namespaceWaitTimeout is how long to delay writing a TrainJob's changes while its namespace is
	// not in the cache.
	namespaceWaitTimeout = 10 * time.Second
	// maxClockSkew is the maximum tolerated clock skew between API servers. It is less than the
	// five seconds that the namespace controller waits before it deletes a namespace.
	maxClockSkew = 2 * time.Second
)

// NamespaceUID returns the UID of the namespace that currently has the given name. It returns "" if
// there is no such namespace or the cache has not synced.
func (c *Collector) NamespaceUID(name string) types.UID {
	if namespace, err := c.namespaceLister.Get(name); err == nil {
		return namespace.UID
	}
	return ""
}

// namespaceUIDForJob returns the UID of the namespace in which job was created, or "" if it is not
// in the cache. The TrainJob and namespace informers are independent, so the cache may hold an
// older or newer namespace with the same name.
func (c *Collector) namespaceUIDForJob(job *trainer.TrainJob) types.UID {
	created := job.CreationTimestamp.Time
	namespace, err := c.namespaceLister.Get(job.Namespace)
	if err != nil {
		return ""
	}

	deleted := namespace.DeletionTimestamp
	isNewer := created.Add(maxClockSkew).Before(namespace.CreationTimestamp.Time)
	wasDeleted := deleted != nil && created.After(deleted.Add(maxClockSkew))
	if isNewer || wasDeleted {
		return ""
	}

	return namespace.UID
}
