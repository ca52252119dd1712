package snapshot

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/restmapper"
)

const (
	// minPoll is the first delay between two reads of an opaque kind or runtime that is missing.
	minPoll = 5 * time.Second
	// discoveryLifetime is how long a kind that was found is believed to be served as
	// it was: a version that becomes the preferred one is noticed after this time.
	discoveryLifetime = 10 * time.Minute
	// discoveryTimeout is how long the workers of all jobs may be held up by an API server that
	// does not answer.
	discoveryTimeout = 5 * time.Second
)

// kindFinder knows how the API server serves the kinds that are listed as opaque. It
// asks once for all jobs, and again only when something is missing or old.
type kindFinder struct {
	discovery discovery.DiscoveryInterfaceWithContext
	groups    sets.Set[string] // those of the kinds
	timeout   time.Duration    // of one read
	maxPoll   time.Duration

	mu         sync.Mutex // held while asking, so that everybody waits for one answer
	mapper     meta.RESTMapper
	discovered time.Time // zero before the first time
	backoff    time.Duration
	failed     error // of the last time
	// expired are the kinds that were found not to be served as the mapper says.
	expired sets.Set[schema.GroupKind]
}

func newKindFinder(client discovery.DiscoveryInterfaceWithContext, kinds sets.Set[schema.GroupKind], maxPoll time.Duration) *kindFinder {
	groups := sets.New[string]()
	for kind := range kinds {
		groups.Insert(kind.Group)
	}
	return &kindFinder{discovery: client, groups: groups, timeout: discoveryTimeout, maxPoll: maxPoll, backoff: min(minPoll, maxPoll), expired: sets.New[schema.GroupKind]()}
}

// find says how a kind is served, in its preferred version; nil if it is not.
func (f *kindFinder) find(ctx context.Context, kind schema.GroupKind, now time.Time) (*meta.RESTMapping, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	known, err := f.known(kind)
	if err != nil {
		return nil, err
	}
	age := now.Sub(f.discovered)
	switch fresh := known != nil && !f.expired.Has(kind) && age < discoveryLifetime; {
	case fresh && age >= 0:
		return known, nil
	case !f.discovered.IsZero() && age >= 0 && age < f.backoff:
		return f.cachedMapping(kind, known)
	}
	f.discovered = now
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	if f.failed = f.discover(ctx); f.failed == nil {
		f.expired.Clear()
		if known, err = f.known(kind); err != nil {
			return nil, err
		}
	}
	if known != nil && f.failed == nil {
		f.backoff = min(minPoll, f.maxPoll)
	} else {
		f.backoff = min(2*f.backoff, f.maxPoll)
	}
	return f.cachedMapping(kind, known)
}

// cachedMapping returns the last known mapping, however old, unless it has proved wrong.
func (f *kindFinder) cachedMapping(kind schema.GroupKind, known *meta.RESTMapping) (*meta.RESTMapping, error) {
	if known != nil && !f.expired.Has(kind) {
		return known, nil
	}
	return nil, f.failed
}

// known looks into the last answer.
func (f *kindFinder) known(kind schema.GroupKind) (*meta.RESTMapping, error) {
	if f.mapper == nil {
		return nil, nil
	}
	mapping, err := f.mapper.RESTMapping(kind)
	if meta.IsNoMatchError(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("find out how kind %s is served: %w", kind, err)
	}
	return mapping, nil
}

// discover reads the discovery document, and keeps what it says about the groups in question.
func (f *kindFinder) discover(ctx context.Context) error {
	groups, err := restmapper.GetAPIGroupResourcesWithContext(ctx, f.discovery)
	if err != nil {
		return fmt.Errorf("discover what the API server serves: %w", err)
	}
	groups = slices.DeleteFunc(groups, func(g *restmapper.APIGroupResources) bool { return !f.groups.Has(g.Group.Name) })
	f.mapper = restmapper.NewDiscoveryRESTMapper(groups)
	return nil
}

// expire notes that a kind was found not to be served as the last answer says.
func (f *kindFinder) expire(kind schema.GroupKind) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expired.Insert(kind)
}
