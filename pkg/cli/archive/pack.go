package archive

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
)

// modTime is the time of all entries, so that the same files yield the same archive. Python cannot
// build a wheel from files that are older than 1980.
var modTime = time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC)

// Pack returns the selected files as a gzip-compressed tar archive. It stops with a *TooLargeError
// as soon as the archive exceeds limit bytes.
func (d *Directory) Pack(limit int) ([]byte, error) {
	out := &limitedBuffer{limit: limit}
	compressor := gzip.NewWriter(out)
	err := d.write(compressor)
	if err == nil {
		err = compressor.Close()
	}
	if errors.Is(err, errLimitExceeded) {
		return nil, d.tooLarge(fmt.Sprintf("exceeds %s after compression", FormatSize(int64(limit))))
	}
	if err != nil {
		return nil, err
	}

	return out.data.Bytes(), nil
}

// Archive is a directory's content as a tar archive.
type Archive struct {
	// Digest is the result of the function Digest.
	Digest string
	// Compressed returns the archive in the format of Pack. It is safe for concurrent use.
	Compressed func() []byte
}

// NewArchive returns the Archive for a result of Pack.
func NewArchive(code []byte) *Archive {
	return &Archive{Digest: Digest(code), Compressed: func() []byte { return code }}
}

// PackLater is like Pack, but compresses the files only on demand. That takes most of the time, and
// is wasted if the archive has been uploaded before.
func (d *Directory) PackLater() (*Archive, error) {
	const headerBytes = 1 << 10 // with the padding of a file
	var files bytes.Buffer
	files.Grow(int(d.bytes) + headerBytes*(len(d.entries)+1))

	digest := sha256.New()
	if err := d.write(io.MultiWriter(&files, digest)); err != nil {
		return nil, err
	}

	compress := func() []byte {
		var code bytes.Buffer
		// This level takes half of the default's time, for a tenth more bytes. It is valid, and the buffers cannot fail.
		compressor, _ := gzip.NewWriterLevel(&code, 2)
		_, _ = files.WriteTo(compressor)
		_ = compressor.Close()

		return code.Bytes()
	}

	return &Archive{Digest: formatDigest(digest), Compressed: sync.OnceValue(compress)}, nil
}

// Digest identifies the files in a result of Pack. It hashes the archive after decompression, because
// the output of compress/gzip differs between Go releases. It returns "" if code cannot be decompressed.
func Digest(code []byte) string {
	files, err := gzip.NewReader(bytes.NewReader(code))
	if err != nil {
		return ""
	}

	digest := sha256.New()
	if _, err := io.Copy(digest, files); err != nil {
		return ""
	}

	return formatDigest(digest)
}

func formatDigest(digest hash.Hash) string { return fmt.Sprintf("sha256:%x", digest.Sum(nil)) }

func (d *Directory) write(out io.Writer) error {
	archive := tar.NewWriter(out)
	for _, name := range d.paths() {
		if !d.confirm(name) {
			continue
		}
		if err := d.writeEntry(archive, name); err != nil {
			return err
		}
	}

	return archive.Close()
}

// writeEntry adds one path. Like git, it keeps only the executable bit of the mode.
func (d *Directory) writeEntry(archive *tar.Writer, name string) error {
	e := d.entries[name]
	header := &tar.Header{Name: name, Mode: 0o755, ModTime: modTime}

	switch {
	case e.info.IsDir():
		header.Typeflag = tar.TypeDir
		return archive.WriteHeader(header)
	case e.link != "":
		header.Typeflag = tar.TypeSymlink
		header.Linkname = e.link
		return archive.WriteHeader(header)
	case e.info.Mode()&0o100 == 0 && runtime.GOOS != "windows": // Windows has no such bit.
		header.Mode = 0o644
	}

	file, err := os.Open(filepath.Join(d.root, name))
	if err != nil {
		return unreadable(err)
	}
	defer file.Close()

	// An editor may have saved the file since the scan.
	info, err := file.Stat()
	if err != nil {
		return unreadable(err)
	}

	header.Size = info.Size()
	if err := archive.WriteHeader(header); err != nil {
		return err
	}

	if _, err := io.CopyN(archive, file, header.Size); err != nil {
		return fmt.Errorf("failed to pack %s: %w", name, err)
	}

	return nil
}

var errLimitExceeded = errors.New("size limit exceeded")

type limitedBuffer struct {
	data  bytes.Buffer
	limit int
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.data.Len()+len(p) > b.limit {
		return 0, errLimitExceeded
	}

	return b.data.Write(p)
}

// TooLargeError reports that a directory exceeds a limit. Its message lists the largest paths, one per line.
type TooLargeError struct {
	message string
}

func (e *TooLargeError) Error() string { return e.message }

const maxListedPaths = 5

func (d *Directory) tooLarge(problem string) error {
	sizes := map[string]int64{}
	largestFile := map[string]string{}
	for _, name := range d.paths() {
		e := d.entries[name]
		if !e.info.Mode().IsRegular() {
			continue
		}

		top := strings.SplitAfter(name, "/")[0]
		sizes[top] += e.info.Size()
		if other := d.entries[largestFile[top]]; other == nil || e.info.Size() > other.info.Size() {
			largestFile[top] = name
		}
	}

	largest := slices.Sorted(maps.Keys(sizes))
	slices.SortStableFunc(largest, func(a, b string) int { return cmp.Compare(sizes[b], sizes[a]) })

	var message strings.Builder
	fmt.Fprintf(&message, "directory %s %s. The largest paths are:", d.root, problem)
	for _, top := range largest[:min(len(largest), maxListedPaths)] {
		fmt.Fprintf(&message, "\n%10s  %s", FormatSize(sizes[top]), top)
		if file := largestFile[top]; file != top {
			fmt.Fprintf(&message, " (%s in %s)", FormatSize(d.entries[file].info.Size()), file)
		}
	}

	return &TooLargeError{message: message.String()}
}

// FormatSize formats a number of bytes, as in "41 KiB".
func FormatSize(n int64) string { return humanize.IBytes(uint64(n)) }
