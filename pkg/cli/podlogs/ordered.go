package podlogs

import (
	"bytes"
	"context"
	"fmt"
	"io"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/cmdutil"
	"github.com/trainjob/controller/pkg/inspect"
)

// The product of these limits bounds the memory for logs that wait for their turn.
const (
	// maxPrefetches is the number of logs that are requested before their turn.
	maxPrefetches = 32
	// maxPrefetchBytes is the size of the largest log that is held in memory.
	maxPrefetchBytes = 256 << 10
)

// prefetch is a log that is read before its turn. Its fields are valid once done is closed.
type prefetch struct {
	done chan struct{}
	log  []byte
	err  error
}

// Print prints logs one after another, and reports whether it could read all of them. It returns an
// error that affects all logs, and prints any other.
func (l *Selection) Print(ctx context.Context, c *cluster.Client, containers []Container, indexes inspect.Indexes) (complete bool, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	complete = true
	prefetches := map[int]*prefetch{}
	next := 1 // It is already the turn of the first log.
	for i, container := range containers {
		for ; next < len(containers) && next <= i+maxPrefetches; next++ {
			prefetches[next] = l.startPrefetch(ctx, c, containers[next])
		}

		printer := &logPrinter{out: l.Out, prefix: l.prefixOf(container, indexes)}
		err := l.printContainer(ctx, c, container, prefetches[i], printer)
		delete(prefetches, i)

		if apierrors.IsForbidden(err) || l.Out.Err() != nil || ctx.Err() != nil {
			return false, err
		}
		if err != nil {
			fmt.Fprintf(l.ErrOut, "%s%s: %v\n", printer.prefix, container.Pod.Name, err)
			complete = false
		}
	}

	return complete, nil
}

// startPrefetch reads a log in the background. It closes the response of a large log, because a
// proxy can time out a response that is not read, or delay the others behind it.
func (l *Selection) startPrefetch(ctx context.Context, c *cluster.Client, container Container) *prefetch {
	p := &prefetch{done: make(chan struct{})}
	go func() {
		defer close(p.done)

		p.err = cmdutil.PanicAsError(func() error {
			response, err := openLog(ctx, c, container.Pod.Name, l.podLogOptions(container.name))
			if err != nil {
				return err
			}
			defer response.Close()

			p.log, err = io.ReadAll(io.LimitReader(response, maxPrefetchBytes))

			return err
		})
	}()

	return p
}

// printContainer prints a log from p if p has all of it, and otherwise streams it. p can be nil.
func (l *Selection) printContainer(ctx context.Context, c *cluster.Client, container Container, p *prefetch, printer *logPrinter) error {
	if p != nil {
		<-p.done

		// The request for a pod on a lost node fails only after a timeout, so do not repeat it.
		if p.err != nil && len(p.log) == 0 {
			return p.err
		}
		if p.err == nil && len(p.log) < maxPrefetchBytes {
			return printer.print(bytes.NewReader(p.log))
		}
	}

	return printLog(ctx, c, container.Pod.Name, l.podLogOptions(container.name), printer)
}
