package checks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/trainjob/controller/pkg/preflight/report"
)

const (
	reasonNoAddress  = "NoAddress"
	messageNoAddress = "PET_MASTER_ADDR is not set"
	// reasonPeerLost causes Run to recreate the group. It is internal and is never included in a report.
	reasonPeerLost = "PeerLost"

	// resultGracePeriod is how long to wait for a pod's result after Timeout expires, before treating the pod as disconnected.
	resultGracePeriod = time.Minute
	// maxConnectionBytes limits the number of bytes read per connection, because any pod in the cluster can connect.
	maxConnectionBytes = 1 << 20
)

// group is the set of pods that participate in the distributed PyTorch checks. Each pod connects to rank 0, which starts
// the checks after all pods have joined and broadcasts the result. This ensures that all pods retry together, and that
// no pod starts training before the checks have finished on its peers.
type group struct {
	// rank and size are those of the TrainJob, or 0 and 1 if the pod runs the checks without its peers.
	rank, size int
	// incomplete is the result to report if the checks pass but some peers did not join.
	incomplete *report.Result
	// peers holds the open connections. Rank 0 is connected to every other pod; other ranks are connected only to rank 0.
	peers  []net.Conn
	events chan event
	// closed is a context that is canceled when the pod leaves the group. Canceling it closes all connections.
	closed context.Context
	close  context.CancelFunc
}

type messageKind string

const (
	msgHello    messageKind = "hello"    // Sent to rank 0 to join the group. Rank is the sender's pod index, and UID identifies its TrainJob.
	msgStart    messageKind = "start"    // Sent by rank 0 when all pods have joined.
	msgResult   messageKind = "result"   // Sent to rank 0 with the sender's Result when its check finishes.
	msgAbort    messageKind = "abort"    // Sent by rank 0 after a failure. Receivers cancel the check and send a result.
	msgDecision messageKind = "decision" // Sent by rank 0 when all pods finish, with the Rank and Result of any failure.
)

// message is the wire format for communication between pods. It is encoded as newline-delimited JSON.
type message struct {
	Kind   messageKind   `json:"kind"`
	UID    string        `json:"uid,omitempty"`
	Rank   int           `json:"rank"`
	Result report.Result `json:"finding"`
}

// event represents a received message or, if err is not nil, a closed connection.
type event struct {
	message
	from net.Conn
	err  error
}

// watch reads messages from conn and sends them to g.events until the connection or the group is closed.
func (g *group) watch(conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(g.closed, func() { conn.Close() })()
	decoder := json.NewDecoder(io.LimitReader(conn, maxConnectionBytes))
	for e := (event{}); e.err == nil; {
		e = event{from: conn}
		e.err = decoder.Decode(&e.message)
		select {
		case g.events <- e:
		case <-g.closed.Done():
			return
		}
	}
}

// send writes m to each connection. If a write fails, the connection is closed, so that watch reports the error.
func send(m message, to ...net.Conn) {
	for _, conn := range to {
		if conn.SetWriteDeadline(time.Now().Add(resultGracePeriod)) != nil || json.NewEncoder(conn).Encode(m) != nil {
			conn.Close()
		}
	}
}

func (c *checker) leaveGroup() {
	if c.group != nil {
		c.group.close()
		c.group = nil
	}
}

// joinGroup initializes c.group, waiting for the other pods if necessary. It returns an error if a network failure
// occurs or ctx is done. A timeout while waiting for other pods to start is not treated as an error.
func (c *checker) joinGroup(ctx context.Context) (err error) {
	if c.group != nil {
		return nil
	}
	c.group = &group{size: 1, events: make(chan event)}
	c.group.closed, c.group.close = context.WithCancel(ctx)
	waitCtx, cancel := context.WithDeadline(ctx, c.peerDeadline)
	defer cancel()
	switch {
	case c.job.pods == 1:
	case c.job.host == "":
		c.group.incomplete = new(skip(reasonNoAddress, messageNoAddress))
	case c.job.rank == 0:
		err = c.serveGroup(waitCtx)
	default:
		err = c.connectToGroup(waitCtx)
	}
	if err != nil && waitCtx.Err() != nil && ctx.Err() == nil {
		// Close the connections, so that the other pods do not wait for this pod.
		c.group.close()
		c.group.incomplete = new(c.peerTimeoutResult())
		return nil
	}
	if err != nil {
		c.leaveGroup()
	}
	return err
}

func (c *checker) peerTimeoutResult() report.Result {
	return warn(report.ScopePeer, "PeersMissing", fmt.Sprintf("timed out waiting for the other pods after %s", c.PeerTimeout),
		"check whether the other pods are unschedulable or cannot pull their image")
}

// serveGroup runs on rank 0. It waits until all other pods have connected.
func (c *checker) serveGroup(ctx context.Context) error {
	g := c.group
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", ":"+strconv.Itoa(c.job.port+groupPortOffset))
	if err != nil {
		return err
	}
	defer listener.Close()
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go g.watch(conn)
		}
	}()
	c.Logf("waiting for the other pods to join")
	joined := map[int]net.Conn{}
	for len(joined)+1 < c.job.pods {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case e := <-g.events:
			maps.DeleteFunc(joined, func(_ int, conn net.Conn) bool { return conn == e.from })
			if e.err != nil || e.Kind != msgHello || e.UID != c.TrainJobUID || e.Rank < 1 || e.Rank >= c.job.pods {
				e.from.Close()
				continue
			}
			if replaced := joined[e.Rank]; replaced != nil {
				replaced.Close()
			}
			joined[e.Rank] = e.from
			c.Logf("rank %d joined", e.Rank)
		}
	}
	g.size = c.job.pods
	for rank := 1; rank < g.size; rank++ {
		g.peers = append(g.peers, joined[rank])
	}
	send(message{Kind: msgStart}, g.peers...)
	return nil
}

// connectToGroup runs on all other ranks and connects to rank 0. It fails only if rank 0 is unreachable for longer than Timeout.
func (c *checker) connectToGroup(ctx context.Context) error {
	g := c.group
	c.Logf("waiting for rank 0 (%s) and the other pods", c.job.host)
	deadline := time.Now().Add(c.Timeout)
	for delay := pollInterval; ctx.Err() == nil; delay = min(delay+pollInterval, maxPollInterval) {
		conn, err := c.dial(ctx, c.job.address(groupPortOffset))
		refused := errors.Is(err, syscall.ECONNREFUSED)
		switch {
		case err == nil:
			go g.watch(conn)
			send(message{Kind: msgHello, UID: c.TrainJobUID, Rank: c.job.rank}, conn)
			for e := (event{}); e.err == nil; {
				select {
				case <-ctx.Done():
					return ctx.Err()
				case e = <-g.events:
				}
				if e.err == nil && e.Kind == msgStart {
					g.rank, g.size, g.peers = c.job.rank, c.job.pods, []net.Conn{conn}
					return nil
				}
			}
		case !refused && !isNotFound(err) && time.Now().After(deadline):
			return err
		}
		// Rank 0 has no DNS record until it is scheduled, and does not listen until its local checks have passed.
		if err == nil || refused || isNotFound(err) {
			deadline = time.Now().Add(c.Timeout)
		}
		sleep(ctx, delay)
	}
	return ctx.Err()
}

// runOnGroup runs a check on every pod in the group. If the check fails on any pod, all pods return the result that is
// the most likely root cause. The reporting pod keeps its scope, and the other pods use ScopePeer. If a pod disconnects,
// the reason is reasonPeerLost.
func (c *checker) runOnGroup(ctx context.Context, check func(context.Context) report.Result) report.Result {
	g := c.group
	checkCtx, abort := context.WithCancel(ctx)
	done := make(chan report.Result, 1)
	go func() {
		defer close(done)
		done <- check(checkCtx)
	}()
	// Wait for the check to release its ports and GPUs before returning.
	defer func() { abort(); <-done }()

	var localResult report.Result
	var decision message
	reported := map[net.Conn]bool{}
	peerLost, running, timeout := skip(reasonPeerLost, ""), done, time.After(c.Timeout+resultGracePeriod)
	for pending := g.size; pending > 0; {
		var m message
		select {
		case localResult = <-running:
			if ctx.Err() != nil {
				return localResult // Do not send a result on termination, because peers would treat it as a check failure.
			}
			m, running = message{Kind: msgResult, Rank: g.rank, Result: localResult}, nil
		case e := <-g.events:
			if !slices.Contains(g.peers, e.from) {
				e.from.Close() // The pod connected after the group was formed.
				continue
			}
			if e.err != nil {
				return peerLost
			}
			m = e.message
			if g.rank == 0 {
				// A peer may send only one result, and only for its own rank.
				if m.Kind != msgResult || reported[e.from] {
					return peerLost
				}
				m.Rank, reported[e.from] = slices.Index(g.peers, e.from)+1, true
			}
		case <-timeout:
			return peerLost
		case <-ctx.Done():
			return localResult
		}
		switch {
		case m.Kind == msgAbort:
			abort()
		case m.Kind == msgDecision:
			decision, pending = m, 0
		case m.Kind == msgResult && g.rank != 0:
			send(m, g.peers...)
		case m.Kind == msgResult:
			pending--
			if rootCauseScore(m.Result) > rootCauseScore(decision.Result) {
				decision = m
				abort()
				send(message{Kind: msgAbort}, g.peers...)
			}
		}
	}
	if g.rank == 0 {
		decision.Kind = msgDecision
		send(decision, g.peers...)
	}
	return g.resultForPod(decision, localResult)
}

// resultForPod returns the result that this pod reports, given the decision of rank 0 and the pod's own result.
func (g *group) resultForPod(decision message, localResult report.Result) report.Result {
	res := decision.Result
	switch {
	case rootCauseScore(res) == 0:
		return localResult
	case decision.Rank != g.rank:
		res.Scope, res.Message = report.ScopePeer, fmt.Sprintf("rank %d: %s", decision.Rank, res.Message)
	case res.Scope == report.ScopePeer:
		res.Scope = report.ScopeUnknown // No peer reported a more specific error.
	}
	return res
}

// rootCauseScore scores a result by how likely it is to be the root cause. It returns 0 for passed or skipped checks.
func rootCauseScore(res report.Result) int {
	switch {
	case !res.Outcome.WorseThan(report.Pass):
		return 0
	case res.Scope == report.ScopePeer:
		return 1
	case res.Scope == report.ScopeUnknown:
		return 2
	}
	return 3
}
