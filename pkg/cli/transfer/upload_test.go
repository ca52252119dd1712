//go:build unix

package transfer

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/trainjob/controller/pkg/cli/archive"
	"github.com/trainjob/controller/pkg/cli/launch"
)

// runLocally is a Streamer. Canceling it kills the script, as the deletion of a pod does.
func runLocally(ctx context.Context, command []string, stdin io.Reader, stdout io.Writer) error {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stdout = stdout
	input, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	if stdin != nil {
		go func() {
			io.Copy(input, stdin)
			input.Close()
		}()
	}

	return cmd.Run()
}

// newUpload returns the upload of 3 MiB to the claim "results" of the namespace "team".
func newUpload(t *testing.T) *Upload {
	t.Helper()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("install python3")
	}

	var code bytes.Buffer
	compressor, _ := gzip.NewWriterLevel(&code, gzip.NoCompression)
	io.CopyN(compressor, rand.Reader, 3<<20)
	compressor.Close()

	stored := launch.NewStoredArchive("team", "results", archive.Digest(code.Bytes()))

	return &Upload{Archive: stored, ID: rand.Text(), Content: code.Bytes, Progress: func(Progress) {}}
}

func expectOnlyArchive(t *testing.T, root string, u *Upload) {
	t.Helper()
	got, _ := os.ReadFile(filepath.Join(root, u.Archive.Path))
	if files := shell(t, root, "find . -type f"); files != "./"+u.Archive.Path || !bytes.Equal(got, u.Content()) {
		t.Errorf("got the files %q, and an archive of %d bytes, want only the whole archive", files, len(got))
	}
}

func expectSent(t *testing.T, root string, u *Upload, inUse []string, want bool) {
	t.Helper()
	if sent, err := u.Send(t.Context(), runLocally, root, inUse); err != nil || sent != want {
		t.Errorf("got sent %t and error %v, want sent %t", sent, err, want)
	}
}

func TestUploadSendsOnlyWhatIsMissing(t *testing.T) {
	t.Parallel()
	root, u := t.TempDir(), newUpload(t)
	var last Progress
	u.Progress = func(p Progress) { last = p }

	expectSent(t, root, u, nil, true)
	if size := int64(len(u.Content())); last.Bytes != size || last.TotalBytes != size {
		t.Errorf("got the last progress %+v, want %d bytes", last, size)
	}
	expectSent(t, root, u, nil, false)

	for _, damage := range []string{"rm ", "truncate -s 1000 ", "echo other | gzip > ", "echo text > "} {
		shell(t, root, damage+u.Archive.Path)
		expectSent(t, root, u, nil, true)
		expectOnlyArchive(t, root, u)
	}
}

func TestUploadPermissions(t *testing.T) {
	t.Parallel()
	for mode, want := range map[string]string{"777": "777 666", "770": "770 660", "700": "700 600"} {
		root, u := t.TempDir(), newUpload(t)
		shell(t, root, "chmod "+mode+" .")
		expectSent(t, root, u, nil, true)
		if got := shell(t, root, "stat -c %a "+filepath.Dir(u.Archive.Path)+" "+u.Archive.Path); got != want {
			t.Errorf("with a claim of mode %s, got the modes %s, want %s", mode, got, want)
		}
	}
}

func TestUploadKeepsOwnerOfClaim(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("only root can create files for another user")
	}

	root, u := t.TempDir(), newUpload(t)
	shell(t, root, "chown 1000:3000 .")
	expectSent(t, root, u, nil, true)
	if got := shell(t, root, "find . -type d -exec stat -c %u:%g {} + | sort -u"); got != "1000:3000" {
		t.Errorf("got directories of the owners %s, want only that of the claim", got)
	}
}

func TestConcurrentUploads(t *testing.T) {
	t.Parallel()
	root, u := t.TempDir(), newUpload(t)

	var users sync.WaitGroup
	for range 4 {
		own := *u
		own.ID = rand.Text()
		users.Go(func() {
			if _, err := own.Send(t.Context(), runLocally, root, []string{}); err != nil {
				t.Error(err)
			}
		})
	}
	users.Wait()
	expectOnlyArchive(t, root, u)
}

func TestFailedUploadLeavesNoFile(t *testing.T) {
	t.Parallel()
	expectFailure := func(t *testing.T, ctx context.Context, u *Upload, stream Streamer, isTemporary bool) error {
		root := t.TempDir()
		_, err := u.Send(ctx, stream, root, nil)
		if files := shell(t, root, "find . -type f"); err == nil || errors.Is(err, ErrIncomplete) != isTemporary || files != "" {
			t.Fatalf("got error %v and the files %q", err, files)
		}
		return err
	}

	t.Run("the connection ends without an error", func(t *testing.T) {
		expectFailure(t, t.Context(), newUpload(t), func(ctx context.Context, command []string, stdin io.Reader, stdout io.Writer) error {
			if stdin != nil {
				stdin = io.LimitReader(stdin, 2<<20)
			}
			return runLocally(ctx, command, stdin, stdout)
		}, true)
	})

	t.Run("an interrupt kills the script", func(t *testing.T) {
		ctx, interrupt := context.WithCancel(t.Context())
		u := newUpload(t)
		u.Content = func() []byte { return make([]byte, 64<<20) }
		u.Progress = func(Progress) { interrupt() }
		expectFailure(t, ctx, u, runLocally, true)
	})

	t.Run("the claim takes only a part", func(t *testing.T) {
		err := expectFailure(t, t.Context(), newUpload(t), func(ctx context.Context, command []string, stdin io.Reader, stdout io.Writer) error {
			return runLocally(ctx, append([]string{"sh", "-c", `ulimit -f 100; exec "$@"`, "sh"}, command...), stdin, stdout)
		}, false)
		if !strings.Contains(err.Error(), "archives/team/results: File too large") {
			t.Errorf("got error %v, want the directory and the cause", err)
		}
	})
}

func TestUploadRemovesFileOfKilledPod(t *testing.T) {
	t.Parallel()
	root, u := t.TempDir(), newUpload(t)
	shell(t, root, fmt.Sprintf("mkdir -p %s; touch %[1]s/tmp-%s-1", filepath.Dir(u.Archive.Path), u.ID))

	expectSent(t, root, u, nil, true)
	expectOnlyArchive(t, root, u)
}

func TestUploadRemovesOldArchives(t *testing.T) {
	t.Parallel()
	root, u := t.TempDir(), newUpload(t)
	expectSent(t, root, u, nil, true)

	digest := func(digit string) string { return "sha256:" + strings.Repeat(digit, 64) }
	path := func(namespace, claim, digit string) string {
		return launch.NewStoredArchive(namespace, claim, digest(digit)).Path
	}
	dir := filepath.Dir(u.Archive.Path)
	files := []struct {
		path, age string
		isRemoved bool
	}{
		{path: path("team", "results", "1"), age: "31 days", isRemoved: true},
		{path: path("team", "results", "2"), age: "400 days"}, // Its TrainJob waits in a queue.
		{path: path("team", "results", "3"), age: "29 days"},
		{path: path("team", "other", "1"), age: "31 days"},
		{path: path("other", "results", "1"), age: "31 days"},
		{path: u.Archive.Path, age: "31 days"},
		{path: dir + "/notes.txt", age: "31 days"},
		{path: dir + "/tmp-killed-1", age: "2 hours", isRemoved: true},
		{path: dir + "/tmp-running-1", age: "1 minute"},
	}

	for _, inUse := range [][]string{nil, {digest("2")}} {
		for _, file := range files {
			shell(t, root, fmt.Sprintf("mkdir -p %s; touch -d '%s ago' %s", filepath.Dir(file.path), file.age, file.path))
		}

		expectSent(t, root, u, inUse, false)
		for _, file := range files {
			if _, err := os.Stat(filepath.Join(root, file.path)); (err != nil) != (file.isRemoved && inUse != nil) {
				t.Errorf("with %q in use, got error %v for %+v", inUse, err, file)
			}
		}
	}

	if old := shell(t, root, "find "+u.Archive.Path+" -mmin +60"); old != "" {
		t.Error("the archive that was needed again still counts as old")
	}
}
