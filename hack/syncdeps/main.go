// Command syncdeps copies the versions of the root module's libraries to the other modules. Run it
// with make sync-deps after you change go.mod.
//
// Modules share build cache entries for a package only if they use the same versions of all its
// imports. A single mismatch makes a cold build compile client-go twice.
package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
)

var (
	// sharingModules use the root module's version of every library that they have in common.
	sharingModules = []string{
		"hack/cluster/coredns",
		"hack/cluster/kubernetes",
		"hack/tools",
	}
	// importingModules import the root module, so tidying raises their versions to its own.
	importingModules = []string{"test/integration/browser"}
	// independentLibraries can have different versions, because client-go does not import them.
	independentLibraries = []string{
		"github.com/dustin/go-humanize",
		"github.com/go-errors/errors",
		"github.com/godbus/dbus/v5",
		"sigs.k8s.io/kustomize/api",
		"sigs.k8s.io/kustomize/kyaml",
	}
)

const (
	kubernetes   = "k8s.io/kubernetes"
	apimachinery = "k8s.io/apimachinery"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "syncdeps:", err)
		os.Exit(1)
	}
}

func run() error {
	root, err := editAndTidy(".", nil)
	if err != nil {
		return err
	}

	for _, dir := range sharingModules {
		fmt.Println("Updating", dir)
		if err := syncModule(dir, root); err != nil {
			return err
		}
	}
	for _, dir := range importingModules {
		fmt.Println("Tidying", dir)
		if _, err := editAndTidy(dir, nil); err != nil {
			return err
		}
	}

	return nil
}

// syncModule gives the module in dir the versions of root.
func syncModule(dir string, root *module) error {
	m, err := readModule(dir)
	if err != nil {
		return err
	}

	edits := kubernetesEdits(m, root)
	for _, library := range m.mismatches(root) {
		version := root.version(library)
		edits = append(edits, requireFlag(library, version))
		if m.replaced[library] != "" {
			edits = append(edits, replaceFlag(library, version))
		}
	}
	if m, err = editAndTidy(dir, edits); err != nil {
		return err
	}

	// Tidying raises a version again if another dependency requires a newer one. Only a replace
	// directive overrides that.
	edits = nil
	for _, library := range m.mismatches(root) {
		fmt.Printf("  Replacing %s %s with %s. If %s no longer compiles, upgrade the library in the root module instead.\n",
			library, m.version(library), root.version(library), dir)
		edits = append(edits, replaceFlag(library, root.version(library)))
	}
	if len(edits) > 0 {
		_, err = editAndTidy(dir, edits)
	}

	return err
}

// kubernetesEdits returns the edits that move Kubernetes and all of its staging modules to the
// release of root's libraries, if m requires Kubernetes. It builds only with the staging modules of
// its own release, most of which root does not require.
func kubernetesEdits(m, root *module) []string {
	current, next := m.version(apimachinery), root.version(apimachinery)
	if m.required[kubernetes] == "" || current == next {
		return nil
	}

	edits := []string{requireFlag(kubernetes, strings.Replace(next, "v0.", "v1.", 1))}
	for library, version := range m.replaced {
		if strings.HasPrefix(library, "k8s.io/") && version == current {
			edits = append(edits, replaceFlag(library, next))
		}
	}

	return edits
}

func requireFlag(library, version string) string {
	return fmt.Sprintf("-require=%s@%s", library, version)
}

func replaceFlag(library, version string) string {
	return fmt.Sprintf("-replace=%s=%s@%s", library, library, version)
}

// module holds the versions in the directives of a go.mod file, by library.
type module struct {
	required map[string]string
	replaced map[string]string
}

func readModule(dir string) (*module, error) {
	output, err := goMod(dir, "edit", "-json")
	if err != nil {
		return nil, err
	}

	type library struct{ Path, Version string }
	var file struct {
		Require []library
		Replace []struct{ Old, New library }
	}
	if err := json.Unmarshal(output, &file); err != nil {
		return nil, fmt.Errorf("failed to decode %s/go.mod: %w", dir, err)
	}

	m := &module{required: map[string]string{}, replaced: map[string]string{}}
	for _, require := range file.Require {
		m.required[require.Path] = require.Version
	}
	for _, replace := range file.Replace {
		m.replaced[replace.Old.Path] = replace.New.Version
	}

	return m, nil
}

// version returns the version of a library that the module builds with, or "".
func (m *module) version(library string) string {
	if version := m.replaced[library]; version != "" {
		return version
	}

	return m.required[library]
}

// mismatches returns the sorted libraries that must have the same version as in root, but do not.
func (m *module) mismatches(root *module) []string {
	var libraries []string
	for _, library := range slices.Sorted(maps.Keys(m.required)) {
		isShared := root.required[library] != "" && !slices.Contains(independentLibraries, library)
		if isShared && m.version(library) != root.version(library) {
			libraries = append(libraries, library)
		}
	}

	return libraries
}

// editAndTidy applies flags of go mod edit to the module in dir, tidies it, and returns the result.
func editAndTidy(dir string, edits []string) (*module, error) {
	if len(edits) > 0 {
		if _, err := goMod(dir, append([]string{"edit"}, edits...)...); err != nil {
			return nil, err
		}
	}
	if _, err := goMod(dir, "tidy"); err != nil {
		return nil, err
	}

	return readModule(dir)
}

// goMod runs a subcommand of go mod in dir, and returns its standard output.
func goMod(dir string, args ...string) ([]byte, error) {
	cmd := exec.Command("go", append([]string{"mod"}, args...)...)
	cmd.Dir = dir
	cmd.Stderr = os.Stderr
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go mod %s failed in %s: %w", args[0], dir, err)
	}

	return output, nil
}
