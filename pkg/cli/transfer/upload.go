package transfer

import (
	"bufio"
	"cmp"
	"context"
	_ "embed"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/trainjob/controller/pkg/cli/launch"
)

//go:embed upload.py
var uploadScript string

const (
	// uploadChunkBytes is the step in which progress is reported.
	uploadChunkBytes = 256 << 10
	// discardTimeout limits the removal of a partial file, which an interrupt does not cancel.
	discardTimeout = 10 * time.Second
)

// The replies of upload.py. Any other line is an error.
const (
	replySend   = "send"
	replyStored = "stored"
)

// Streamer runs a command in a container, and returns when that has ended or ctx is canceled.
type Streamer func(ctx context.Context, command []string, stdin io.Reader, stdout io.Writer) error

// Upload stores an archive on a claim.
//
// It sends a request, and then the archive if the container replies that it lacks it. Each follows
// its size. Only the container's last reply shows success, because a stream that the kubelet has
// dropped can end like that of a successful command.
type Upload struct {
	Archive launch.StoredArchive
	// ID is random, and the same in each try. A try removes the partial files of the earlier ones.
	ID string
	// Content returns the compressed archive.
	Content func() []byte
	// Progress is called from another goroutine.
	Progress func(Progress)
}

// Send stores the archive on the claim that is mounted at root, and reports whether the claim lacked
// it. It removes the archives that are over 30 days old, except those whose digests are in inUse. If
// inUse is nil, it removes nothing. After ErrIncomplete, another try can succeed.
func (u *Upload) Send(ctx context.Context, stream Streamer, root string, inUse []string) (sent bool, _ error) {
	sent, err := u.converse(ctx, stream, root, inUse)
	if errors.Is(err, ErrIncomplete) {
		// The script removes its file once it notices, but a helper pod can be deleted before that.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
		defer cancel()
		_ = stream(ctx, u.command("discard", root), nil, io.Discard) // If the pod is gone, the next upload removes the file.
	}

	return sent, err
}

func (u *Upload) command(action, root string) []string {
	return pythonCommand(uploadScript, action, root, u.Archive.Path, u.ID)
}

func (u *Upload) converse(ctx context.Context, stream Streamer, root string, inUse []string) (sent bool, _ error) {
	stdin, requests := io.Pipe()
	stdout, stdoutWriter := io.Pipe()

	var goroutines sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer goroutines.Wait()
	defer cancel()
	defer requests.Close()
	defer stdout.Close()

	goroutines.Go(func() {
		stdoutWriter.CloseWithError(stream(ctx, u.command("store", root), stdin, stdoutWriter))
		stdin.Close()
	})

	request := encode(map[string]any{"digest": u.Archive.Digest, "inUse": inUse})
	writeSized(requests, []byte(request), func(Progress) {})

	replies := bufio.NewScanner(stdout)
	for replies.Scan() {
		switch reply := replies.Text(); {
		case reply == replyStored:
			return sent, nil
		case reply == replySend && !sent:
			sent = true
			goroutines.Go(func() { writeSized(requests, u.Content(), u.Progress) }) // A full claim replies before the end.
		default:
			return sent, errors.New(reply)
		}
	}

	return sent, fmt.Errorf("%w: %w", ErrIncomplete, cmp.Or(replies.Err(), io.ErrUnexpectedEOF))
}

// writeSized writes the size of data, and then data. A write fails only if the command has ended, which its output shows.
func writeSized(w io.Writer, data []byte, report func(Progress)) {
	if binary.Write(w, binary.BigEndian, uint64(len(data))) != nil {
		return
	}

	progress := Progress{TotalBytes: int64(len(data))}
	for chunk := range slices.Chunk(data, uploadChunkBytes) {
		if _, err := w.Write(chunk); err != nil {
			return
		}

		progress.Bytes += int64(len(chunk))
		report(progress)
	}
}
