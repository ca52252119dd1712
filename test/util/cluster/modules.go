package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	goversion "go/version"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
)

const kubernetesModule = "k8s.io/kubernetes"

// ModuleDir downloads a Go module and returns its source directory. Tests use it to find third-party CRDs. The module is
// specified as PATH@VERSION, or as PATH for the version that the module in the working directory requires.
func ModuleDir(ctx context.Context, module string) (string, error) {
	dir := "."
	if strings.Contains(module, "@") {
		dir = os.TempDir() // Outside a module, the download cannot modify a go.sum file.
	}
	out, err := goCommand(ctx, dir, "mod", "download", "-json", module)
	var download struct{ Dir, Error string }
	if json.Unmarshal([]byte(out), &download) == nil && download.Error != "" {
		return "", fmt.Errorf("failed to download %s: %s", module, download.Error)
	}
	return download.Dir, err
}

// BuildTool builds the command pkg with the given releases, each as PATH@VERSION, and writes it to binary. It disables
// optimizations, because compiling the command takes much longer than the tests that run it.
func BuildTool(ctx context.Context, pkg, binary string, releases ...string) error {
	dir, err := temporaryModule(ctx, releases...)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	_, err = goCommand(ctx, dir, "build", "-mod=mod", "-gcflags=all=-N -l", "-ldflags=-s -w", "-o", binary, pkg)
	return err
}

// stagingRegexp matches the replace directives with which Kubernetes refers to the libraries in its own repository.
var stagingRegexp = regexp.MustCompile(`(?m)^\s*(k8s\.io/\S+) => \./staging/`)

// temporaryModule creates a Go module that pins the given releases, each as PATH@VERSION. The caller must build with
// -mod=mod and remove the returned directory.
//
// Kubernetes and the projects that import it need replace directives, so "go install PATH@VERSION" cannot build them.
func temporaryModule(ctx context.Context, releases ...string) (string, error) {
	goVersion, err := requiredGoVersion(ctx, releases)
	if err != nil {
		return "", err
	}

	var goMod strings.Builder
	// The go command downloads a newer toolchain if this version requires one, unless GOTOOLCHAIN forbids that.
	fmt.Fprintf(&goMod, "module temporary\ngo %s\n", goVersion)
	for _, release := range releases {
		path, version, _ := strings.Cut(release, "@")
		fmt.Fprintf(&goMod, "require %[1]s %[2]s\nreplace %[1]s => %[1]s %[2]s\n", path, version)
		if path != kubernetesModule {
			continue
		}
		source, err := ModuleDir(ctx, release)
		if err != nil {
			return "", err
		}
		upstream, err := os.ReadFile(filepath.Join(source, "go.mod"))
		if err != nil {
			return "", err
		}
		// The libraries of Kubernetes v1.X.Y are published as v0.X.Y.
		for _, library := range stagingRegexp.FindAllSubmatch(upstream, -1) {
			fmt.Fprintf(&goMod, "replace %[1]s => %[1]s v0%[2]s\n", library[1], strings.TrimPrefix(version, "v1"))
		}
	}
	dir, err := os.MkdirTemp("", "trainjob-module-")
	if err != nil {
		return "", err
	}
	return dir, os.WriteFile(filepath.Join(dir, "go.mod"), []byte(goMod.String()), 0o644)
}

var goDirectiveRegexp = regexp.MustCompile(`(?m)^go (\S+)`)

// requiredGoVersion returns the oldest Go version, such as 1.27.0, that can build both this project and the given releases.
func requiredGoVersion(ctx context.Context, releases []string) (string, error) {
	required := "1.27.0"
	for _, release := range releases {
		// The go command does not report a GoVersion that is newer than its own.
		path, err := goCommand(ctx, os.TempDir(), "list", "-m", "-f", "{{.GoMod}}", release)
		if err != nil {
			return "", err
		}
		goMod, err := os.ReadFile(path)
		if err != nil {
			return "", err
		}

		directive := goDirectiveRegexp.FindStringSubmatch(string(goMod))
		if directive != nil && goversion.Compare("go"+directive[1], "go"+required) > 0 {
			required = directive[1]
		}
	}

	return required, nil
}

// goCommand runs the go command in dir and returns its output, even if it fails. It ignores the caller's GOFLAGS,
// workspace and cross-compilation settings.
func goCommand(ctx context.Context, dir string, args ...string) (string, error) {
	tool, err := exec.LookPath("go")
	if err != nil {
		return "", fmt.Errorf("building the local control plane requires the go command on PATH: %w", err)
	}
	cmd := exec.CommandContext(ctx, tool, args...)
	cmd.Dir = dir
	// A high GOGC speeds up the compiler at the cost of memory.
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=", "GOEXPERIMENT=", "GOWORK=off", "GOGC=400",
		"GOOS="+runtime.GOOS, "GOARCH="+runtime.GOARCH)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err = cmd.Run(); err != nil {
		if ctx.Err() != nil {
			return "", context.Cause(ctx)
		}
		err = fmt.Errorf("go %s in %s: %w\n%s", args[0], dir, err, lastLines(stderr.String(), 20))
	}
	return strings.TrimSpace(stdout.String()), err
}
