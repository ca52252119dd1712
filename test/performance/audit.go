package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// auditLog collects the requests that match a filter from the API server's audit log.
type auditLog struct {
	environment *environment
	filter      cluster.AuditFilter
	next        cluster.AuditPosition
	all         []cluster.AuditEvent
}

// newAuditLog returns an auditLog that collects all subsequent requests from user.
func (env *environment) newAuditLog(ctx context.Context, user string) (*auditLog, error) {
	return env.newFilteredAuditLog(ctx, cluster.AuditFilter{User: user})
}

func (env *environment) newFilteredAuditLog(ctx context.Context, filter cluster.AuditFilter) (*auditLog, error) {
	now, err := env.cluster.AuditPosition(ctx)
	return &auditLog{environment: env, filter: filter, next: now}, err
}

// read collects and returns the requests made since the previous call.
func (c *auditLog) read(ctx context.Context) ([]cluster.AuditEvent, error) {
	fresh, next, err := c.environment.cluster.ReadAuditEvents(ctx, c.next, c.filter)
	if err != nil {
		return nil, err
	}
	c.next = next
	c.all = append(c.all, fresh...)
	return fresh, nil
}

// isObjectWrite reports whether a request writes anything other than an Event or a Lease.
func isObjectWrite(e cluster.AuditEvent) bool { return isNonLeaseWrite(e) && e.Resource != "events" }

// isNonLeaseWrite reports whether a request writes anything other than a Lease.
func isNonLeaseWrite(e cluster.AuditEvent) bool { return e.IsWrite() && e.Resource != "leases" }

// isNotWatchOrLease reports whether a request is neither a watch nor a Lease request.
func isNotWatchOrLease(e cluster.AuditEvent) bool { return e.Verb != "watch" && e.Resource != "leases" }

// countRequests returns the number of requests for which match returns true.
func countRequests(events []cluster.AuditEvent, match func(cluster.AuditEvent) bool) (n int) {
	for _, e := range events {
		if match(e) {
			n++
		}
	}
	return n
}

// waitForNoObjectWrites waits until the user stops writing objects other than Events.
func (c *auditLog) waitForNoObjectWrites(ctx context.Context) error {
	return c.waitForNoRequests(ctx, isObjectWrite)
}

// waitForNoWrites waits until the user stops writing objects, including Events.
func (c *auditLog) waitForNoWrites(ctx context.Context) error {
	return c.waitForNoRequests(ctx, isNonLeaseWrite)
}

// settleTimeout is the maximum time to wait for a controller to stop sending requests.
const settleTimeout = 5 * time.Minute

// waitForNoRequests waits until no matching request is made for the quiet period.
func (c *auditLog) waitForNoRequests(ctx context.Context, match func(cluster.AuditEvent) bool) error {
	for start := time.Now(); ; {
		fresh, err := c.read(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(fresh, match) {
			break
		}
		if time.Since(start) > settleTimeout {
			return fmt.Errorf("requests are still being sent after %v: %v", settleTimeout, harness.CountRequests(fresh))
		}
		if err := sleep(ctx, c.environment.bench.options.quiet); err != nil {
			return err
		}
	}
	return nil
}

// countStatusWrites returns the maximum number of successful status writes for a single TrainJob, and the total for all TrainJobs.
func countStatusWrites(events []cluster.AuditEvent) (maxPerJob, total int) {
	byJob := map[string]int{}
	for _, e := range events {
		if e.IsWrite() && e.Resource == "trainjobs" && e.Subresource == "status" && e.Code < 300 {
			byJob[e.Namespace+"/"+e.Name]++
			total++
		}
	}
	for _, n := range byJob {
		maxPerJob = max(maxPerJob, n)
	}
	return maxPerJob, total
}
