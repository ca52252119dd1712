// Command image builds a multi-platform container image as an OCI archive, without a container runtime. The
// image contains a static binary and its licenses. Builds are reproducible for a given source tree, version and
// Go toolchain. Tests also use it to build images that include a root filesystem.
//
// Unlike ko, it needs no base image, which would require a registry or a Docker daemon.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"time"
)

// options configures an image build.
type options struct {
	source    string // root of the source tree
	name      string // name of the image and its binary
	pkg       string // Go package to build; defaults to ./cmd/NAME
	user      string
	root      string // optional directory with a root filesystem
	out       string // path of the output archive
	platforms []string
	ldflags   string
	trimPath  bool
	version   string
	revision  string
	created   time.Time
}

// binary is a compiled command.
type binary struct {
	path     string
	licenses []byte // licenses and notices of the code that it links
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	var o options
	var epoch int64
	var platforms string
	flags := flag.NewFlagSet("image", flag.ContinueOnError)
	flags.StringVar(&o.source, "source", filepath.Join("..", "..", ".."), "Root `directory` of the source tree.")
	flags.StringVar(&o.name, "name", defaultImageName, "The `name` of the image and its binary.")
	flags.StringVar(&o.pkg, "package", "", "Go package to build. Defaults to ./cmd/NAME.")
	flags.StringVar(&o.user, "user", nonRootUser, "User that the container runs as, in the form `uid:gid`.")
	flags.StringVar(&o.root, "root", "", "Optional `directory` to use as the base layer.")
	flags.StringVar(&o.out, "out", "", "Output `file`. Defaults to bin/NAME.tar.")
	flags.StringVar(&platforms, "platforms", "linux/amd64,linux/arm64", "Comma-separated list of target platforms, each as `os/arch`.")
	flags.StringVar(&o.ldflags, "ldflags", "-s -w", "Linker flags.")
	flags.BoolVar(&o.trimPath, "trimpath", true,
		"Remove file system paths from the binary. If false, the build is not reproducible, but shares its cache with go build.")
	flags.StringVar(&o.version, "version", "v0.0.0", "Image version, also used as the tag.")
	flags.StringVar(&o.revision, "revision", "", "Commit that the image is built from.")
	flags.Int64Var(&epoch, "epoch", 0, "Timestamp of the image and its files, in Unix `seconds`.")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if o.out == "" {
		o.out = filepath.Join("..", "..", "..", "bin", o.name+".tar")
	}
	o.platforms, o.created = strings.Split(platforms, ","), time.Unix(epoch, 0).UTC()
	dir, err := os.MkdirTemp("", "image-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	binaries := map[string]binary{}
	for _, platform := range o.platforms {
		if binaries[platform], err = compile(ctx, o, platform, dir); err != nil {
			return err
		}
	}
	digest, err := pack(o, binaries)
	if err != nil {
		return err
	}
	info, err := os.Stat(o.out)
	if err != nil {
		return err
	}
	fmt.Printf("%s:%s\n  archive  %s, %.1f MB for %s\n  digest   %s\n",
		o.name, o.version, o.out, float64(info.Size())/1e6, strings.Join(o.platforms, " and "), digest)
	return nil
}

// compile builds the binary for a platform and collects its licenses. With trimPath, the result does not depend on
// the source directory or on version control metadata.
func compile(ctx context.Context, o options, platform, dir string) (binary, error) {
	goos, arch, ok := strings.Cut(platform, "/")
	if !ok || goos == "" || arch == "" {
		return binary{}, fmt.Errorf("invalid platform %q: must be os/arch, such as linux/amd64", platform)
	}
	pkg := cmp.Or(o.pkg, "./cmd/"+o.name)
	path := filepath.Join(dir, goos+"-"+arch, o.name)
	env := append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off", "GOOS="+goos, "GOARCH="+arch,
		// Pin the Go settings that affect the binary. GOFLAGS must not be empty, or values set with
		// `go env -w` would apply.
		"GOFLAGS=-mod=readonly", "GOEXPERIMENT=", "GOFIPS140=off", "GOAMD64=v1", "GOARM64=v8.0")
	output := func(name string, args ...string) ([]byte, error) {
		cmd := exec.CommandContext(ctx, name, args...)
		cmd.Dir = o.source
		cmd.Env = env
		cmd.Stderr = os.Stderr
		return cmd.Output()
	}

	_, err := output("go", "build", fmt.Sprintf("-trimpath=%t", o.trimPath), "-buildvcs=false", "-ldflags", o.ldflags, "-o", path, pkg)
	if err != nil {
		return binary{}, fmt.Errorf("failed to build the binary for %s: %w", platform, err)
	}
	licenses, err := output("hack/licenses.sh", pkg)
	if err != nil {
		return binary{}, fmt.Errorf("failed to collect the licenses for %s: %w", platform, err)
	}

	return binary{path: path, licenses: licenses}, nil
}
