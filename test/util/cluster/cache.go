package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// CacheEnv is the environment variable that overrides the cache directory.
const CacheEnv = "TRAINJOB_CLUSTER_CACHE"

// cacheRoot returns the absolute path of the directory that contains all cached binaries.
func cacheRoot() (string, error) {
	if dir := os.Getenv(CacheEnv); dir != "" {
		return filepath.Abs(dir)
	}
	user, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("failed to find the cache directory (set %s to override): %w", CacheEnv, err)
	}
	return filepath.Join(user, "trainjob-controller", "cluster"), nil
}

// cacheDir creates and returns the directory for binaries that are built from source. Its name is a hash of the
// component versions, toolchain, platform and linker flags, so a cached binary is never stale.
func cacheDir(root string, overrides versionOverrides) (string, error) {
	base, err := cacheRoot()
	if err != nil {
		return "", err
	}
	// The version of a test binary also lists its experiments, as in go1.27.5-X:name. goCommand builds without them.
	toolchain, _, _ := strings.Cut(runtime.Version(), "-X:")
	parts := append([]string{toolchain, runtime.GOOS, runtime.GOARCH, overrides.ldflags()}, overrides.releases()...)
	key, err := cacheKey(root, parts...)
	if err != nil {
		return "", err
	}
	dir := filepath.Join(base, key)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", fmt.Errorf("failed to create the cache directory (set %s to override): %w", CacheEnv, err)
	}
	return dir, nil
}

// pinnedModules lists the nested modules that binaries are built from. moduleSources lists their local source files.
var (
	pinnedModules = []string{"kubernetes", "jobset", "kueue", "kwok", "coredns"}
	moduleSources = map[string][]string{"coredns": {"main.go"}}
)

// cacheKey hashes all build inputs. Each input is prefixed with its name and length to keep the encoding
// unambiguous.
func cacheKey(root string, parts ...string) (string, error) {
	hash := sha256.New()
	add := func(name string, data []byte) { fmt.Fprintf(hash, "%s %d\n%s\n", name, len(data), data) }
	for _, module := range pinnedModules {
		for _, file := range append([]string{"go.mod", "go.sum"}, moduleSources[module]...) {
			name := filepath.Join(nestedModulesDir, module, file)
			data, err := os.ReadFile(filepath.Join(root, name))
			if err != nil {
				return "", fmt.Errorf("failed to compute the cache key: %w", err)
			}
			add(filepath.ToSlash(name), data)
		}
	}
	for _, part := range parts {
		add("part", []byte(part))
	}
	return hex.EncodeToString(hash.Sum(nil))[:16], nil
}

// lockFile acquires an exclusive file lock, which is released by unlock or when the process exits.
// If the lock is already held, it invokes the waiting callback once and blocks.
func lockFile(ctx context.Context, path string, waiting func()) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("failed to open the lock file: %w", err)
	}
	notified := false
	err = poll(ctx, 200*time.Millisecond, func(context.Context) (bool, error) {
		switch err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); {
		case err == nil:
			return true, nil
		case !errors.Is(err, syscall.EWOULDBLOCK):
			return false, err
		}
		if !notified && waiting != nil {
			notified = true
			waiting()
		}
		return false, nil
	})
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("failed to lock %s: %w", path, err)
	}
	return func() { f.Close() }, nil
}

// poll calls probe immediately and then at every interval, until it returns true or an error, or ctx is done.
func poll(ctx context.Context, interval time.Duration, probe func(context.Context) (bool, error)) error {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		if done, err := probe(ctx); done || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
		}
	}
}

// writeFile writes a file atomically, creating its directory if needed.
func writeFile(path string, data []byte, mode os.FileMode) (err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("failed to create directory: %w", err)
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return fmt.Errorf("failed to write %s: %w", path, err)
	}
	defer os.Remove(f.Name())
	_, werr := f.Write(data)
	if err := errors.Join(werr, f.Chmod(mode), f.Close()); err != nil {
		return fmt.Errorf("failed to write %s: %w", path, err)
	}
	return os.Rename(f.Name(), path)
}
