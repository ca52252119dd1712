package main

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"debug/buildinfo"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
)

// packFakeBinaries returns the archive and digest of an image whose binaries have the given contents.
func packFakeBinaries(t *testing.T, amd64, arm64 string) ([]byte, v1.Hash) {
	t.Helper()
	dir := t.TempDir()
	o := options{
		name: defaultImageName, user: nonRootUser,
		out: filepath.Join(dir, "out", "image.tar"), platforms: []string{"linux/amd64", "linux/arm64"},
		version: "v1.2.3", revision: "abc", created: time.Unix(1700000000, 0).UTC(),
	}
	binaries := map[string]binary{}
	for platform, content := range map[string]string{"linux/amd64": amd64, "linux/arm64": arm64} {
		path := filepath.Join(dir, strings.ReplaceAll(platform, "/", "-"))
		binaries[platform] = binary{path: path, licenses: []byte("licenses of " + content)}
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return packAndRead(t, o, binaries)
}

// packAndRead packs the binaries and returns the archive and its digest.
func packAndRead(t *testing.T, o options, binaries map[string]binary) ([]byte, v1.Hash) {
	t.Helper()
	digest, err := pack(o, binaries)
	if err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(o.out)
	if err != nil {
		t.Fatal(err)
	}
	return data, digest
}

func TestPackIsReproducible(t *testing.T) {
	first, digest := packFakeBinaries(t, "one", "two")
	second, secondDigest := packFakeBinaries(t, "one", "two")
	if !bytes.Equal(first, second) || digest != secondDigest {
		t.Errorf("archives of identical binaries differ: digests %s and %s", digest, secondDigest)
	}
	if _, other := packFakeBinaries(t, "one", "three"); other == digest {
		t.Error("different binaries produced the same digest")
	}
}

func TestImageContents(t *testing.T) {
	data, digest := packFakeBinaries(t, "one", "two")
	dir := t.TempDir()
	unpack(t, data, dir)
	path, err := layout.FromPath(dir)
	if err != nil {
		t.Fatal(err)
	}
	index, err := path.ImageIndex()
	if err != nil {
		t.Fatal(err)
	}
	outer, err := index.IndexManifest()
	if err != nil || len(outer.Manifests) != 1 || outer.Manifests[0].Digest != digest {
		t.Fatalf("got manifest %+v, error %v; want one index with digest %s", outer, err, digest)
	}
	if ref := outer.Manifests[0].Annotations["org.opencontainers.image.ref.name"]; ref != "v1.2.3" {
		t.Errorf("got tag %q, want v1.2.3", ref)
	}
	if name := outer.Manifests[0].Annotations["io.containerd.image.name"]; name != "docker.io/library/trainjob-controller:v1.2.3" {
		t.Errorf("got name %q, want a fully qualified one", name)
	}
	inner, err := index.ImageIndex(digest)
	if err != nil {
		t.Fatal(err)
	}
	manifest, err := inner.IndexManifest()
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"linux/amd64": "one", "linux/arm64": "two"}
	for _, descriptor := range manifest.Manifests {
		image, err := inner.Image(descriptor.Digest)
		if err != nil {
			t.Fatal(err)
		}
		platform := descriptor.Platform.String()
		checkImage(t, image, platform, want[platform])
		delete(want, platform)
	}
	if len(want) > 0 {
		t.Errorf("missing images for platforms %v", want)
	}
}

func TestImageDescriptions(t *testing.T) {
	commands, err := os.ReadDir(filepath.Join("..", "..", "..", "cmd"))
	if err != nil {
		t.Fatal(err)
	}
	for _, command := range commands {
		// kubectl plugins have no image.
		if !strings.HasPrefix(command.Name(), "kubectl-") && descriptions[command.Name()] == "" {
			t.Errorf("image %s has no description", command.Name())
		}
	}
}

func checkImage(t *testing.T, image v1.Image, platform, content string) {
	t.Helper()
	config, err := image.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	if got := config.OS + "/" + config.Architecture; got != platform {
		t.Errorf("got platform %s, want %s", got, platform)
	}
	if config.Config.User != nonRootUser || config.Config.Entrypoint[0] != "/"+defaultImageName {
		t.Errorf("unexpected user %q or entrypoint %v", config.Config.User, config.Config.Entrypoint)
	}
	if label := config.Config.Labels["org.opencontainers.image.version"]; label != "v1.2.3" {
		t.Errorf("got version label %q, want v1.2.3", label)
	}
	layers, err := image.Layers()
	if err != nil || len(layers) != 1 {
		t.Fatalf("got %d layers, error %v; want 1 layer", len(layers), err)
	}
	files, err := layers[0].Uncompressed()
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	reader := tar.NewReader(files)
	header, err := reader.Next()
	if err != nil || header.Name != defaultImageName || header.Mode != 0o555 || header.Uid != 0 {
		t.Fatalf("got first file %+v, error %v; want the binary", header, err)
	}
	if got, err := io.ReadAll(reader); err != nil || string(got) != content {
		t.Errorf("got binary %q, error %v; want %q", got, err, content)
	}
	header, err = reader.Next()
	if err != nil || header.Name != "LICENSE" || header.Mode != 0o444 {
		t.Fatalf("got second file %+v, error %v; want the licenses", header, err)
	}
	if got, err := io.ReadAll(reader); err != nil || string(got) != "licenses of "+content {
		t.Errorf("got licenses %q, error %v; want those of binary %q", got, err, content)
	}
	if _, err := reader.Next(); !errors.Is(err, io.EOF) {
		t.Errorf("Next() = %v, want EOF because the layer should contain only the binary and its licenses", err)
	}
}

func unpack(t *testing.T, data []byte, dir string) {
	t.Helper()
	files := tar.NewReader(bytes.NewReader(data))
	for {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, filepath.FromSlash(header.Name))
		if header.Typeflag == tar.TypeDir {
			err = os.MkdirAll(path, 0o755)
		} else if content, readErr := io.ReadAll(files); readErr != nil {
			err = readErr
		} else {
			err = os.WriteFile(path, content, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// TestCompileIsReproducible builds the controller twice. The second build uses a copy of the source outside the Git
// repository, with Go settings that would change the binary or break the build if they were not overridden.
func TestCompileIsReproducible(t *testing.T) {
	if os.Getenv("TRAINJOB_LONG") == "" {
		t.Skip("-trimpath compiles every dependency again: run make test-long SUITE=tools")
	}
	source, err := filepath.Abs(filepath.Join("..", "..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	copied := t.TempDir()
	for _, part := range []string{"go.mod", "go.sum", "apis", "cmd", "generated", "hack", "pkg", "LICENSE"} {
		if out, err := exec.CommandContext(t.Context(), "cp", "-R", filepath.Join(source, part), copied).CombinedOutput(); err != nil {
			t.Fatalf("failed to copy %s: %v\n%s", part, err, out)
		}
	}
	platform := "linux/" + runtime.GOARCH
	var sums [][32]byte
	for i, dir := range []string{source, copied} {
		if i == 1 {
			for _, setting := range []string{"GOAMD64=v3", "GOARM64=v8.2", "GOEXPERIMENT=nosuch", "GOFLAGS=-tags=nosuch", "GOFIPS140=latest"} {
				name, value, _ := strings.Cut(setting, "=")
				t.Setenv(name, value)
			}
		}
		o := options{source: dir, name: defaultImageName, trimPath: true, ldflags: "-s -w -X k8s.io/component-base/version.gitVersion=v1.2.3"}
		b, err := compile(t.Context(), o, platform, t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		data, err := os.ReadFile(b.path)
		if err != nil {
			t.Fatal(err)
		}
		if size := len(data); size > 40_000_000 {
			t.Errorf("got binary size %d bytes, want at most 40 MB", size)
		}
		sums = append(sums, sha256.Sum256(append(data, b.licenses...)))
	}
	if sums[0] != sums[1] {
		t.Error("the two builds produced different binaries or licenses")
	}
}

// TestControllerImage builds the controller image for the host architecture, checks its size, and runs the
// binary extracted from it.
func TestControllerImage(t *testing.T) {
	o := options{
		name: defaultImageName, user: nonRootUser,
		source: filepath.Join("..", "..", ".."), ldflags: "-s -w -X k8s.io/component-base/version.gitVersion=v1.2.3", version: "v1.2.3",
		out: filepath.Join(t.TempDir(), "image.tar"), platforms: []string{"linux/" + runtime.GOARCH},
	}
	binaries := map[string]binary{}
	for _, platform := range o.platforms {
		b, err := compile(t.Context(), o, platform, t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		binaries[platform] = b
		checkLicenses(t, b)
	}
	data, digest := packAndRead(t, o, binaries)
	if limit := 20_000_000 * len(o.platforms); len(data) > limit {
		t.Errorf("got image size %d bytes, want at most %d", len(data), limit)
	}
	dir := t.TempDir()
	unpack(t, data, dir)
	path, err := layout.FromPath(dir)
	if err != nil {
		t.Fatal(err)
	}
	index, err := path.ImageIndex()
	if err != nil {
		t.Fatal(err)
	}
	inner, err := index.ImageIndex(digest)
	if err != nil {
		t.Fatal(err)
	}
	manifest, err := inner.IndexManifest()
	if err != nil {
		t.Fatal(err)
	}
	found := false
	for _, descriptor := range manifest.Manifests {
		if descriptor.Platform.String() != runtime.GOOS+"/"+runtime.GOARCH {
			continue
		}
		image, err := inner.Image(descriptor.Digest)
		if err != nil {
			t.Fatal(err)
		}
		out, err := exec.CommandContext(t.Context(), extractEntrypoint(t, image), "--version").CombinedOutput()
		if err != nil || string(out) != defaultImageName+" version v1.2.3\n" {
			t.Errorf("unexpected --version output %q, error %v", out, err)
		}
		found = true
	}
	if !found && runtime.GOOS == "linux" {
		t.Errorf("expected an image for %s/%s, got manifests %+v", runtime.GOOS, runtime.GOARCH, manifest.Manifests)
	}
}

// checkLicenses compares the controller's licenses with the modules that the linker has recorded in its binary.
func checkLicenses(t *testing.T, b binary) {
	t.Helper()
	info, err := buildinfo.ReadFile(b.path)
	if err != nil {
		t.Fatal(err)
	}

	headings := []string{
		"Go",
		"github.com/prometheus/client_golang/NOTICE",
		"go.yaml.in/yaml/v2/LICENSE.libyaml",
		"k8s.io/apimachinery/third_party/forked/golang/LICENSE",
	}
	for _, module := range info.Deps {
		headings = append(headings, module.Path+"/")
	}
	for _, heading := range headings {
		if !bytes.Contains(b.licenses, []byte("\n===== "+heading)) {
			t.Errorf("the licenses have no section for %s", heading)
		}
	}
}

// extractEntrypoint writes the image's entrypoint to a file with the same mode and returns its path.
func extractEntrypoint(t *testing.T, image v1.Image) string {
	t.Helper()
	config, err := image.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	files := mutate.Extract(image)
	defer files.Close()
	for reader := tar.NewReader(files); ; {
		header, err := reader.Next()
		if err != nil {
			t.Fatalf("failed to find entrypoint %s in the image: %v", config.Config.Entrypoint[0], err)
		}
		if "/"+header.Name != config.Config.Entrypoint[0] {
			continue
		}
		path := filepath.Join(t.TempDir(), filepath.Base(header.Name))
		content, err := io.ReadAll(reader)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, content, header.FileInfo().Mode()); err != nil {
			t.Fatal(err)
		}
		return path
	}
}

func TestRootLayer(t *testing.T) {
	root := t.TempDir()
	write := func(name string, mode os.FileMode, content string) {
		t.Helper()
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), mode), os.Chmod(path, mode)); err != nil {
			t.Fatal(err)
		}
	}
	write("usr/bin/sh", 0o755, "a shell")
	write("etc/shadow", 0o600, "")
	if err := os.Symlink("usr/bin", filepath.Join(root, "bin")); err != nil {
		t.Fatal(err)
	}
	modified := time.Unix(1700000000, 0).UTC()
	content, err := rootLayer(root, modified)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	files := tar.NewReader(bytes.NewReader(content))
	for {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if header.Uid != 0 || header.Gid != 0 || !header.ModTime.Equal(modified) {
			t.Errorf("%s: got owner %d:%d and time %v, want 0:0 and %v", header.Name, header.Uid, header.Gid, header.ModTime, modified)
		}
		got = append(got, strings.TrimSpace(header.FileInfo().Mode().String()+" "+header.Name+" "+header.Linkname))
	}
	want := []string{
		"Lrwxrwxrwx bin usr/bin", "drwxr-xr-x etc/", "-rw------- etc/shadow", "drwxr-xr-x usr/", "drwxr-xr-x usr/bin/", "-rwxr-xr-x usr/bin/sh",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got entries:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
