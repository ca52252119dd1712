package registry

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// Options describes the image to build.
type Options struct {
	// Base is the image to extend.
	Base string
	// Platform selects the variant of a multi-platform base image, such as linux/amd64.
	Platform string
	// Repository is the destination, without a tag.
	Repository string
	// Dir is the absolute path of the directory to add files to.
	Dir string
	// Files holds their contents by name.
	Files map[string][]byte
}

// Image is a base image with one more layer.
type Image struct {
	image      v1.Image
	digest     v1.Hash
	repository name.Repository
}

// Build returns the image that the options describe. It downloads only the manifest and the
// configuration of the base image, with the credentials of docker login or podman login.
func Build(ctx context.Context, o Options) (*Image, error) {
	repository, err := name.NewRepository(o.Repository)
	if err != nil {
		return nil, fmt.Errorf("invalid repository %q: must have the form HOST/PATH, without a tag: %w", o.Repository, err)
	}

	// A name without a host means Docker Hub, where a push creates a public repository.
	if _, err := name.NewRepository(o.Repository, name.StrictValidation); err != nil {
		return nil, fmt.Errorf("invalid repository %q: must start with the host of the registry", o.Repository)
	}

	base, err := readImage(ctx, o.Base, o.Platform)
	if err != nil {
		return nil, fmt.Errorf("failed to read image %s: %w", o.Base, err)
	}

	image, err := addFiles(base, o.Dir, o.Files)
	if err != nil {
		return nil, fmt.Errorf("failed to add a layer to image %s: %w", o.Base, err)
	}

	digest, err := image.Digest()
	if err != nil {
		return nil, err
	}

	return &Image{image: image, digest: digest, repository: repository}, nil
}

func readImage(ctx context.Context, image, platform string) (v1.Image, error) {
	reference, err := name.ParseReference(image)
	if err != nil {
		return nil, err
	}

	variant, err := v1.ParsePlatform(platform)
	if err != nil {
		return nil, err
	}

	return remote.Image(reference, remote.WithContext(ctx), remote.WithAuthFromKeychain(authn.DefaultKeychain), remote.WithPlatform(*variant))
}

func addFiles(base v1.Image, dir string, files map[string][]byte) (v1.Image, error) {
	var data bytes.Buffer
	archive := tar.NewWriter(&data)
	for _, file := range slices.Sorted(maps.Keys(files)) {
		header := &tar.Header{Name: strings.TrimPrefix(dir, "/") + "/" + file, Mode: 0o444, Size: int64(len(files[file]))}
		if err := archive.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := archive.Write(files[file]); err != nil {
			return nil, err
		}
	}
	if err := archive.Close(); err != nil {
		return nil, err
	}

	// Some container runtimes reject a manifest that mixes Docker and OCI media types.
	manifestType, err := base.MediaType()
	if err != nil {
		return nil, err
	}

	layerType := types.DockerLayer
	if manifestType == types.OCIManifestSchema1 {
		layerType = types.OCILayer
	}

	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data.Bytes())), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithMediaType(layerType))
	if err != nil {
		return nil, err
	}

	return mutate.AppendLayers(base, layer)
}

// Reference returns the name of the image by digest, which no later push can change.
func (i *Image) Reference() string { return i.repository.Digest(i.digest.String()).Name() }

// Push uploads the layers that the repository lacks, and calls progress with the numbers of bytes.
// It also tags the image, because registries delete untagged images.
func (i *Image) Push(ctx context.Context, progress func(complete, total int64)) error {
	tag := i.repository.Tag("code-" + i.digest.Hex[:12])
	updates := make(chan v1.Update)
	result := make(chan error, 1)
	go func() {
		result <- remote.Write(tag, i.image,
			remote.WithContext(ctx), remote.WithAuthFromKeychain(authn.DefaultKeychain), remote.WithProgress(updates))
	}()

	for update := range updates { // Write closes the channel.
		if update.Error == nil {
			progress(update.Complete, update.Total)
		}
	}

	if err := <-result; err != nil {
		return fmt.Errorf("failed to push %s: %w", tag, err)
	}

	return nil
}
