package workerhook

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"sync"

	"github.com/trainjob/controller/pkg/errortext"
)

const (
	// MountPath is the directory in the training container that holds the Files. They must be executable.
	MountPath = "/var/run/trainjob-hook"
	// Executable is the file that torchrun must start instead of Python. It requires /bin/sh.
	Executable = MountPath + "/python"
	// ExecutableWithoutShell is like Executable, but is interpreted by the binary that runs
	// torchrun. It fails if that binary is an emulator, as for an amd64 image on an Arm laptop.
	ExecutableWithoutShell = MountPath + "/python-without-shell"
	// Sampler is the Python script that samples the stacks of the workers in its container.
	Sampler = MountPath + "/trainjob_sampler.py"
)

//go:embed python/*.py
var source embed.FS

var files = sync.OnceValue(func() map[string]string {
	contents := map[string]string{
		path.Base(Executable):             "#!/bin/sh " + MountPath + "/launch.py\n",
		path.Base(ExecutableWithoutShell): "#!/proc/self/exe " + MountPath + "/launch.py\n",
		errortext.PatternsFile:            errortext.Patterns,
	}

	entries, _ := source.ReadDir("python") // Reading embedded files cannot fail.
	for _, entry := range entries {
		data, _ := source.ReadFile("python/" + entry.Name())
		contents[entry.Name()] = string(data)
	}

	return contents
})

// Files returns the content of each of the hook's files by name. The caller may modify the map.
func Files() map[string]string { return maps.Clone(files()) }

const configMapPrefix = "trainjob-worker-hook-"

// configMapNameRegexp must match the names that the admission policy in artifacts/admission-policy protects.
var configMapNameRegexp = regexp.MustCompile("^" + configMapPrefix + "[0-9a-f]{12}$")

var configMapName = sync.OnceValue(func() string {
	digest := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(files())) {
		fmt.Fprintf(digest, "%q%q", name, files()[name])
	}

	return fmt.Sprintf("%s%.6x", configMapPrefix, digest.Sum(nil))
})

// ConfigMapName returns the name of the ConfigMap that holds this version of the Files in each namespace.
func ConfigMapName() string { return configMapName() }

// IsConfigMapName reports whether name is the ConfigMapName of any version.
func IsConfigMapName(name string) bool { return configMapNameRegexp.MatchString(name) }
