package workdir

import (
	"context"
	"fmt"
	"io"

	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/transfer"
)

// ReadOutput runs a command of package transfer in a pod, and passes its output to read. If the
// command fails, the reader returns its error. The command ends when read returns.
func ReadOutput(ctx context.Context, c *cluster.Client, pod string, command []string, read func(io.Reader) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	stdout, stdoutWriter := io.Pipe()
	defer stdout.Close()

	go func() {
		err := c.Stream(ctx, pod, command, transfer.Heartbeat(ctx.Done()), stdoutWriter)
		if err != nil {
			err = fmt.Errorf("pod %s: %w", pod, err)
		}
		stdoutWriter.CloseWithError(err)
	}()

	return read(stdout)
}
