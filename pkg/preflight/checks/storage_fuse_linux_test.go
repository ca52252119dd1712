package checks

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/trainjob/controller/pkg/preflight/report"
)

// These are opcodes and sizes of the FUSE protocol: https://man7.org/linux/man-pages/man4/fuse.4.html
const (
	fuseLookup  = 1
	fuseGetattr = 3
	fuseInit    = 26
	fuseOpendir = 27

	fuseOutHeaderBytes = 16
	fuseInitOutBytes   = 64
	fuseAttrOutBytes   = 104
	fuseAttrModeOffset = 76
)

// noResponse makes a bucket ignore a request, as if its server were frozen.
const noResponse = syscall.Errno(0)

// bucket is a FUSE mount that behaves like s3fs with very many files. It knows the attributes of
// its root without asking its server, and never finishes a listing.
type bucket struct {
	dir string
	// stopDaemon ends the connection to the kernel, but does not unmount the directory.
	stopDaemon func()

	mu      sync.Mutex
	opcodes []uint32
}

// mountBucket mounts a bucket that responds to each lookup with the given error.
func mountBucket(t *testing.T, lookupError syscall.Errno) *bucket {
	t.Helper()
	device, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		t.Skipf("cannot open /dev/fuse (requires root): %v", err)
	}
	closeDevice := sync.OnceFunc(func() { unix.Close(device) })
	t.Cleanup(closeDevice)

	b := &bucket{dir: mountTemp(t, "fuse", 0, fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0", device))}
	ctx, cancel := context.WithCancel(t.Context())
	var daemon sync.WaitGroup
	daemon.Go(func() {
		defer closeDevice()
		request := make([]byte, 1<<17)
		for ctx.Err() == nil {
			if _, err := unix.Read(device, request); err != nil {
				time.Sleep(time.Millisecond)
			} else if response := b.respond(request, lookupError); response != nil {
				_, _ = unix.Write(device, response) // The kernel rejects the response to an interrupted request.
			}
		}
	})
	b.stopDaemon = func() {
		cancel()
		daemon.Wait()
	}
	t.Cleanup(b.stopDaemon)

	return b
}

// respond returns the response to a request, or nil.
func (b *bucket) respond(request []byte, lookupError syscall.Errno) []byte {
	order := binary.NativeEndian
	opcode := order.Uint32(request[4:])
	b.mu.Lock()
	b.opcodes = append(b.opcodes, opcode)
	b.mu.Unlock()

	var body []byte
	var errno syscall.Errno
	switch {
	case opcode == fuseInit:
		body = make([]byte, fuseInitOutBytes)
		copy(body, request[40:48]) // Accept the kernel's version of the protocol.
	case opcode == fuseGetattr:
		body = make([]byte, fuseAttrOutBytes)
		order.PutUint32(body[fuseAttrModeOffset:], syscall.S_IFDIR|0o755)
	case opcode == fuseLookup && lookupError != noResponse:
		errno = lookupError
	default:
		return nil
	}

	response := order.AppendUint32(nil, uint32(fuseOutHeaderBytes+len(body)))
	response = order.AppendUint32(response, -uint32(errno))
	id := request[8:16]

	return slices.Concat(response, id, body)
}

func TestStorageOnBucket(t *testing.T) {
	check := func(t *testing.T, b *bucket, timeout time.Duration) report.Check {
		config := newConfig(t, nil)
		config.Mounts = []string{b.dir}
		config.Timeout = timeout
		return runCheck(t, "storage", config)
	}

	t.Run("passes with one lookup and no listing", func(t *testing.T) {
		b := mountBucket(t, syscall.ENOENT)
		expectResult(t, check(t, b, testTimeout), report.Pass, "", "Passed")

		b.stopDaemon()
		requests := slices.DeleteFunc(b.opcodes, func(opcode uint32) bool { return opcode != fuseLookup && opcode != fuseOpendir })
		if !slices.Equal(requests, []uint32{fuseLookup}) {
			t.Errorf("got requests with the opcodes %v, want one lookup", requests)
		}
	})
	t.Run("passes if the bucket denies missing names", func(t *testing.T) {
		expectResult(t, check(t, mountBucket(t, syscall.EACCES), testTimeout), report.Pass, "", "Passed")
	})
	t.Run("fails if the server is dead", func(t *testing.T) {
		expectResult(t, check(t, mountBucket(t, syscall.EIO), testTimeout), report.Fatal, report.ScopeCluster, "StorageFailed")
	})
	t.Run("fails if the server is frozen", func(t *testing.T) {
		expectResult(t, check(t, mountBucket(t, noResponse), time.Second), report.Fatal, report.ScopeCluster, "StorageTimeout")
	})
	t.Run("fails if the daemon is dead", func(t *testing.T) {
		b := mountBucket(t, syscall.ENOENT)
		b.stopDaemon()
		expectResult(t, check(t, b, testTimeout), report.Fatal, report.ScopeCluster, "StorageFailed")
	})
}
