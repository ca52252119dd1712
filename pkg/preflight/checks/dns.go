package checks

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/trainjob/controller/pkg/preflight/report"
)

const (
	// dnsSuccessThreshold is the required number of consecutive successful lookups.
	// A new record takes time to propagate to all DNS replicas.
	dnsSuccessThreshold = 5
	// pollInterval is the initial delay between lookups or connection attempts. The delay increases up to maxPollInterval.
	pollInterval    = 200 * time.Millisecond
	maxPollInterval = 2 * time.Second
)

// dns checks that the rank 0 hostname resolves consistently. If it does not, the remaining checks use the fallback address.
func (c *checker) dns(ctx context.Context) report.Result {
	if c.job.host == "" {
		return skip(reasonNoAddress, messageNoAddress)
	}
	var err error
	var lastResolved time.Time
	deadline, successes, waiting := time.Now().Add(c.Timeout), 0, false
	for delay := pollInterval; ctx.Err() == nil; sleep(ctx, delay) {
		if err = c.lookup(ctx, c.job.host); err == nil {
			if successes++; successes == dnsSuccessThreshold {
				return pass(fmt.Sprintf("%s resolved %d consecutive times", c.job.host, successes))
			}
			lastResolved, delay = time.Now(), pollInterval
			continue
		}
		successes, delay = 0, min(delay+pollInterval, maxPollInterval)
		// Rank 0 has no DNS record until it is scheduled. If this pod's own name resolves, cluster DNS is working.
		// A record that was seen recently is intermittent. A record that stays absent means that rank 0 is being replaced.
		if time.Since(lastResolved) > c.Timeout/2 && c.job.rank != 0 && isNotFound(err) && c.hasOwnRecord(ctx) {
			if time.Now().After(c.peerDeadline) {
				return c.peerTimeoutResult()
			}
			if !waiting {
				c.Logf("dns: waiting for rank 0 (%s) to be scheduled", c.job.host)
			}
			deadline, waiting = time.Now().Add(c.Timeout), true
		} else if time.Now().After(deadline) {
			break
		}
	}

	res := fail(report.Fatal, report.ScopeCluster, "DNSFailed",
		fmt.Sprintf("failed to resolve %s consistently (%d consecutive lookups) within %s: %v",
			c.job.host, dnsSuccessThreshold, c.Timeout, err),
		"check the cluster DNS service")
	if isNotFound(err) {
		res.Reason = "DNSNameNotFound"
		res.Hint = "check that the runtime sets network.publishNotReadyAddresses, and check the cluster DNS service"
	} else if dnsErr, ok := errors.AsType[*net.DNSError](err); ok && dnsErr.IsTimeout {
		res.Reason, res.Hint = "DNSTimeout", "check NetworkPolicies and the cluster DNS service"
	}
	if c.DNSFallbackAddr == "" {
		return res
	}
	c.job.host = c.DNSFallbackAddr
	// Rank 0 is not listening yet, but a "connection refused" error indicates that the host is reachable.
	if err := c.probePort(ctx, c.job.address(0)); err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
		res.Message += "; the fallback address is also unreachable: " + err.Error()
		return res
	}
	return warn(res.Scope, res.Reason, res.Message+"; continuing with the fallback address "+c.DNSFallbackAddr, res.Hint)
}

// hasOwnRecord reports whether this pod has a DNS record in the same subdomain as rank 0. It looks up the short name,
// because the FQDN would be resolved from /etc/hosts.
func (c *checker) hasOwnRecord(ctx context.Context) bool {
	labels := strings.Split(c.job.host, ".")
	if len(labels) < 2 {
		return false
	}
	// With hostNetwork, the pod uses the node's hostname, so also try a name derived from the rank 0 hostname.
	return c.lookup(ctx, c.Hostname+"."+labels[1]) == nil || c.lookup(ctx, c.job.hostname(c.job.rank)) == nil
}

func (c *checker) lookup(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, min(c.Timeout, requestTimeout))
	defer cancel()
	_, err := c.Resolver.LookupHost(ctx, name)
	return err
}

func isNotFound(err error) bool {
	dnsErr, ok := errors.AsType[*net.DNSError](err)
	return ok && dnsErr.IsNotFound
}

func (c *checker) dial(ctx context.Context, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: min(c.Timeout, requestTimeout), Resolver: c.Resolver}
	return dialer.DialContext(ctx, "tcp", address)
}

// probePort returns nil if the address accepts connections.
func (c *checker) probePort(ctx context.Context, address string) error {
	conn, err := c.dial(ctx, address)
	if err != nil {
		return err
	}
	return conn.Close()
}
