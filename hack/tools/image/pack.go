package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

const (
	defaultImageName = "trainjob-controller"
	// nonRootUser is numeric so that the kubelet can verify runAsNonRoot. The image has no /etc/passwd.
	nonRootUser = "65532:65532"
)

// descriptions holds the description label of each released image. Test images have no description.
var descriptions = map[string]string{
	defaultImageName:   "Controller for the trainer.kubeflow.org TrainJob API",
	"preflight":        "Runs preflight checks before training starts",
	"trainjob-history": "Records TrainJobs and serves their history after they are deleted",
}

// pack writes an OCI archive with one image per platform and returns the digest of the image index.
func pack(o options, binaries map[string]binary) (v1.Hash, error) {
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, platform := range o.platforms {
		image, err := newImage(o, platform, binaries[platform])
		if err != nil {
			return v1.Hash{}, fmt.Errorf("failed to create the image for %s: %w", platform, err)
		}
		goos, arch, _ := strings.Cut(platform, "/")
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add: image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: goos, Architecture: arch}},
		})
	}
	digest, err := index.Digest()
	if err != nil {
		return v1.Hash{}, err
	}
	dir, err := os.MkdirTemp("", "layout-")
	if err != nil {
		return v1.Hash{}, err
	}
	defer os.RemoveAll(dir)
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return v1.Hash{}, err
	}
	// OCI tools read the first annotation. containerd and Docker read the second. containerd stores
	// that name as it is, but expands it when it creates a container, even from another tag of the
	// image. With a short name, it then cannot find the image.
	err = path.AppendIndex(index, layout.WithAnnotations(map[string]string{
		"org.opencontainers.image.ref.name": o.version,
		"io.containerd.image.name":          "docker.io/library/" + o.name + ":" + o.version,
	}))
	if err != nil {
		return v1.Hash{}, err
	}
	return digest, writeArchive(dir, o.out, o.created)
}

// newImage returns an image that contains the binary, on top of the root filesystem if one is configured.
func newImage(o options, platform string, b binary) (v1.Image, error) {
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	if o.root != "" {
		root, err := rootLayer(o.root, o.created)
		if err != nil {
			return nil, err
		}
		if image, err = appendLayer(image, root, o.created); err != nil {
			return nil, err
		}
	}
	content, err := binaryLayer(o.name, b, o.created)
	if err != nil {
		return nil, err
	}
	if image, err = appendLayer(image, content, o.created); err != nil {
		return nil, err
	}
	config, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	config = config.DeepCopy()
	goos, arch, _ := strings.Cut(platform, "/")
	config.OS, config.Architecture, config.Created = goos, arch, v1.Time{Time: o.created}
	config.Config = v1.Config{
		Entrypoint: []string{"/" + o.name}, User: o.user, WorkingDir: "/",
		Labels: map[string]string{
			"org.opencontainers.image.title":       o.name,
			"org.opencontainers.image.description": descriptions[o.name],
			"org.opencontainers.image.version":     o.version,
			"org.opencontainers.image.revision":    o.revision,
			"org.opencontainers.image.created":     o.created.Format(time.RFC3339),
			"org.opencontainers.image.licenses":    "Apache-2.0",
		},
	}
	return mutate.ConfigFile(image, config)
}

// appendLayer appends a tar archive to an image as a layer.
func appendLayer(image v1.Image, content []byte, created time.Time) (v1.Image, error) {
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil },
		tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	return mutate.Append(image, mutate.Addendum{
		Layer: layer, MediaType: types.OCILayer,
		History: v1.History{Created: v1.Time{Time: created}, CreatedBy: "hack/tools/image"},
	})
}

// rootLayer returns a tar archive of a directory, with all files owned by root.
func rootLayer(root string, modified time.Time) ([]byte, error) {
	var out bytes.Buffer
	files := tar.NewWriter(&out)
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == root {
			return err
		}
		return addEntry(files, root, path, modified)
	})
	return out.Bytes(), errors.Join(err, files.Close())
}

// addEntry adds a file, directory or symlink to a root filesystem layer.
func addEntry(files *tar.Writer, root, path string, modified time.Time) error {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	target := ""
	if info.Mode()&fs.ModeSymlink != 0 {
		if target, err = os.Readlink(path); err != nil {
			return err
		}
	}
	header, err := tar.FileInfoHeader(info, target)
	if err != nil {
		return err
	}
	relPath, err := filepath.Rel(root, path)
	if err != nil {
		return err
	}
	header.Name, header.Format = filepath.ToSlash(relPath), tar.FormatPAX
	if info.IsDir() {
		header.Name += "/"
	}
	header.Uid, header.Gid, header.Uname, header.Gname = 0, 0, "", ""
	header.ModTime, header.AccessTime, header.ChangeTime = modified, time.Time{}, time.Time{}
	if err := files.WriteHeader(header); err != nil || !info.Mode().IsRegular() {
		return err
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	_, err = files.Write(data)
	return err
}

// binaryLayer returns a tar archive that contains the binary and its licenses.
func binaryLayer(name string, b binary, modified time.Time) ([]byte, error) {
	data, err := os.ReadFile(b.path)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	files := tar.NewWriter(&out)
	add := func(name string, mode int64, content []byte) error {
		header := &tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: mode, Size: int64(len(content)), ModTime: modified, Format: tar.FormatPAX}
		if err := files.WriteHeader(header); err != nil {
			return err
		}
		_, err := files.Write(content)
		return err
	}

	err = errors.Join(add(name, 0o555, data), add("LICENSE", 0o444, b.licenses), files.Close())
	return out.Bytes(), err
}

// writeArchive writes a directory to a tar file, sorted by name and with a fixed modification time.
func writeArchive(dir, out string, modified time.Time) (err error) {
	if err := os.MkdirAll(filepath.Dir(out), 0o755); err != nil {
		return err
	}
	partial := out + ".partial"
	f, err := os.Create(partial)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, ignoreNotExist(os.Remove(partial))) }()
	files := tar.NewWriter(f)
	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		relPath, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		return addBlob(files, path, filepath.ToSlash(relPath), entry.IsDir(), modified)
	})
	if err := errors.Join(err, files.Close(), f.Close()); err != nil {
		return err
	}
	return os.Rename(partial, out)
}

func addBlob(files *tar.Writer, path, relPath string, isDir bool, modified time.Time) error {
	if isDir {
		return files.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: relPath + "/", Mode: 0o755, ModTime: modified, Format: tar.FormatPAX})
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	header := &tar.Header{Typeflag: tar.TypeReg, Name: relPath, Mode: 0o644, Size: int64(len(data)), ModTime: modified, Format: tar.FormatPAX}
	if err := files.WriteHeader(header); err != nil {
		return err
	}
	_, err = files.Write(data)
	return err
}

func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
