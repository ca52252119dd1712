package checks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"
	"time"
)

// A pod that the others cannot reach cannot join the group, and cannot tell whether it or the
// network is at fault. So while the pods wait for each other, each one probes the next pod, and
// asks other pods to confirm if that pod does not respond.

// maxConfirmingPods is the number of pods that are asked to confirm that a pod is unreachable.
const maxConfirmingPods = 8

// noIndex is the index in a probe that only tests whether the receiver responds. Such a probe is
// never forwarded, so it cannot loop if the name of a pod resolves to another pod, as with
// hostNetwork or a stale DNS record.
const noIndex = -1

// probeRequest asks a pod whether it can reach another pod.
type probeRequest struct {
	UID   string `json:"uid"`
	Index int    `json:"index"`
}

type probeResponse struct {
	Unreachable bool `json:"unreachable"`
	// Node is the Kubernetes node of the pod that responds.
	Node string `json:"node,omitempty"`
}

// unreachableError indicates that a majority of the pods cannot reach a pod.
type unreachableError struct {
	index          int
	confirmingPods int
}

func (e *unreachableError) Error() string {
	return fmt.Sprintf("pod %d does not respond to %d other pods that can reach each other", e.index, e.confirmingPods)
}

// serveProbes responds to the probes of other pods until ctx is done.
func (c *checker) serveProbes(ctx context.Context) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", c.job.address("", probePortOffset))
	if err != nil {
		c.Logf("cannot respond to the probes of other pods: %v", err)
		return
	}
	context.AfterFunc(ctx, func() { listener.Close() })

	respond := func(conn net.Conn) {
		defer conn.Close()
		defer time.AfterFunc(2*requestTimeout, func() { conn.Close() }).Stop()

		var request probeRequest
		err := json.NewDecoder(io.LimitReader(conn, maxConnectionBytes)).Decode(&request)
		if err != nil || request.UID != c.TrainJobUID {
			return
		}

		unreachable := c.isUnreachable(ctx, c.job.hostname(request.Index))
		if ctx.Err() == nil {
			response := probeResponse{Unreachable: unreachable, Node: c.Node}
			_ = json.NewEncoder(conn).Encode(response) // The client handles a missing response.
		}
	}

	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go respond(conn)
		}
	}()
}

// probe asks the pod at host whether it can reach another pod. The deadline of ctx limits the request.
func (c *checker) probe(ctx context.Context, host string, index int) (probeResponse, error) {
	var response probeResponse
	conn, err := c.dial(ctx, c.job.address(host, probePortOffset))
	if err != nil {
		return response, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	if err := json.NewEncoder(conn).Encode(probeRequest{UID: c.TrainJobUID, Index: index}); err != nil {
		return response, err
	}

	err = json.NewDecoder(io.LimitReader(conn, maxConnectionBytes)).Decode(&response)
	return response, err
}

// isUnreachable reports whether the pod at host has an address but does not respond. A pod without
// a DNS record is not scheduled yet, and one that rejects the connection has not started its checks yet.
func (c *checker) isUnreachable(ctx context.Context, host string) bool {
	if host == "" {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	_, err := c.probe(ctx, host, noIndex)
	rejected := errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, io.EOF)

	return err != nil && !isLookupError(err) && !rejected
}

// watchNextPod returns an *unreachableError once the next pod has been unreachable for Timeout and
// other pods confirm it. It returns nil when ctx is done.
func (c *checker) watchNextPod(ctx context.Context) error {
	next := (c.job.index + 1) % c.job.pods
	for ; ctx.Err() == nil; sleep(ctx, maxPollInterval) {
		start := time.Now()
		unreachable := c.isUnreachable(ctx, c.job.hostname(next))
		switch {
		case ctx.Err() != nil:
			return nil
		case !unreachable:
			c.nextUnreachableSince = time.Time{}
		case c.nextUnreachableSince.IsZero():
			c.nextUnreachableSince = start
		case time.Since(c.nextUnreachableSince) >= c.Timeout:
			if err := c.confirmUnreachable(ctx, next); err != nil {
				return err
			}
		}
	}

	return nil
}

// confirmUnreachable asks other pods to probe a pod. It returns an *unreachableError if none of
// them reaches the pod and they form a majority with this pod. Without a majority, this pod may be
// the one that is cut off.
func (c *checker) confirmUnreachable(ctx context.Context, index int) error {
	probeCtx, cancel := context.WithTimeout(ctx, 2*requestTimeout)
	defer cancel()

	others := c.job.pods - 2
	asked := min(others, maxConfirmingPods)
	responses := make(chan probeResponse, asked)
	var wg sync.WaitGroup

	for i := range asked {
		// Spread the requests, because adjacent pods often share a switch.
		other := (index + 1 + i*others/asked) % c.job.pods
		wg.Go(func() {
			if response, err := c.probe(probeCtx, c.job.hostname(other), index); err == nil {
				responses <- response
			}
		})
	}

	wg.Wait()
	close(responses)

	nodes := []string{c.Node}
	for response := range responses {
		if !response.Unreachable {
			return nil
		}
		nodes = append(nodes, response.Node)
	}

	confirmingPods := len(nodes)
	if involved := asked + 2; confirmingPods*2 <= involved {
		return nil
	}

	// Pods on one node reach each other even if that node is cut off. It is not if the pod still
	// accepts connections.
	address := c.job.address(c.job.hostname(index), probePortOffset)
	if isOneNode(nodes) && c.probePort(ctx, address) != nil {
		return nil
	}

	return &unreachableError{index: index, confirmingPods: confirmingPods}
}
