package harness

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Section is a part of a page of docs/ under a heading, with the commands in it.
type Section struct {
	Heading string
	Blocks  []string
	// Shown is what the page shows below each of the blocks, "" for nothing: some lines of
	// what it prints, in which … stands for anything.
	Shown []string
}

// Guide reads the sections of a page of docs/ that have commands to run.
func Guide(t *testing.T, page string) []Section {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(SourceDir(), "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	var sections []Section
	var block *strings.Builder
	shown := false
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSuffix(line, "\n")
		switch {
		case block == nil && strings.HasPrefix(line, "## "):
			sections = append(sections, Section{Heading: strings.TrimPrefix(line, "## ")})
		case block == nil && line == "```sh":
			block = &strings.Builder{}
		case block == nil && line == "```text":
			block, shown = &strings.Builder{}, true
		case block != nil && line == "```":
			last := &sections[len(sections)-1]
			if shown {
				last.Shown[len(last.Shown)-1] = block.String()
			} else {
				last.Blocks, last.Shown = append(last.Blocks, block.String()), append(last.Shown, "")
			}
			block, shown = nil, false
		case block != nil:
			block.WriteString(line + "\n")
		}
	}
	return slices.DeleteFunc(sections, func(s Section) bool { return len(s.Blocks) == 0 })
}

// Commands are those after a prompt on a page of docs/ that begin as given. There must be
// one.
func Commands(t *testing.T, page, begin string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(SourceDir(), "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for line := range strings.Lines(string(text)) {
		if command, prompted := strings.CutPrefix(line, "$ "); prompted && strings.HasPrefix(command, begin) {
			all.WriteString(command)
		}
	}
	if all.Len() == 0 {
		t.Fatalf("docs/%s has no command that begins with %q", page, begin)
	}
	return all.String()
}

// Manifests are the blocks of YAML on a page of docs/.
func Manifests(t *testing.T, page string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(SourceDir(), "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, found := range manifest.FindAllStringSubmatch(string(text), -1) {
		all = append(all, found[1])
	}
	return all
}

var manifest = regexp.MustCompile("(?sm)^```yaml\n(.*?)^```$")

// Reader is somebody who follows a guide, in a folder with the repository's artifacts.
type Reader struct {
	env       *Env
	dir, path string
}

// NewReader makes a Reader who is the cluster's administrator.
func (e *Env) NewReader(t *testing.T) Reader {
	t.Helper()
	kubectl, err := pinnedKubectl()
	if err != nil {
		t.Fatal(err)
	}
	r := Reader{env: e, dir: t.TempDir(), path: filepath.Dir(kubectl)}
	if err := os.Symlink(filepath.Join(SourceDir(), "artifacts"), filepath.Join(r.dir, "artifacts")); err != nil {
		t.Fatal(err)
	}
	return r
}

// AddPlugin builds the kubectl plugin, and puts it and what completes its arguments where
// kubectl finds them.
func (r *Reader) AddPlugin(t *testing.T) {
	t.Helper()
	folder, source := t.TempDir(), filepath.Join(SourceDir(), "cmd", "kubectl-trainjob")
	plugin, err := Program(t.Context(), "./cmd/kubectl-trainjob", false)
	if err != nil {
		t.Fatal(err)
	}
	link := func(file string) error { return os.Symlink(file, filepath.Join(folder, filepath.Base(file))) }
	if err := errors.Join(link(plugin), link(filepath.Join(source, "kubectl_complete-trainjob"))); err != nil {
		t.Fatal(err)
	}
	r.path = folder + ":" + r.path
}

// Run runs the commands of a block and returns what they printed.
func (r Reader) Run(t *testing.T, block string) string {
	t.Helper()
	out, err := r.Try(t, block)
	if err != nil {
		t.Fatalf("the guide says\n%s\nand that fails: %v\n%s", block, err, out)
	}
	return out
}

// Try is Run for commands that may fail.
func (r Reader) Try(t *testing.T, block string) (string, error) {
	t.Helper()
	out, err := r.shell(t, block).CombinedOutput()
	return string(out), err
}

// Start runs one command that does not end by itself, until the test ends.
func (r Reader) Start(t *testing.T, command string) {
	t.Helper()
	cmd := r.shell(t, "exec "+command)
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test's context has killed it
}

func (r Reader) shell(t *testing.T, block string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", block)
	cmd.Dir = r.dir
	cmd.Env = append(os.Environ(), "KUBECONFIG="+r.env.Cluster.Kubeconfig(), "PATH="+r.path+":"+os.Getenv("PATH"), lazyGC, oneThread)
	return cmd
}

// Path is that of a file in the reader's folder.
func (r Reader) Path(name string) string { return filepath.Join(r.dir, name) }

// Write puts a file into the reader's folder.
func (r Reader) Write(t *testing.T, name, content string) {
	t.Helper()
	if err := os.WriteFile(r.Path(name), []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}

// Shows checks that what a block has printed has the lines that the page shows, in their
// order. How many spaces there are between words does not matter.
func Shows(t *testing.T, printed, shown string) {
	t.Helper()
	rest := strings.Split(printed, "\n")
	for line := range strings.Lines(shown) {
		var pattern []string
		for _, word := range strings.Fields(line) {
			pattern = append(pattern, strings.ReplaceAll(regexp.QuoteMeta(word), "…", ".*"))
		}
		expression := regexp.MustCompile(`^\s*` + strings.Join(pattern, `\s+`) + `\s*$`)
		at := slices.IndexFunc(rest, func(got string) bool { return expression.MatchString(got) })
		if at < 0 {
			t.Errorf("the page shows %q, which is not printed, or not in this order:\n%s", strings.TrimSpace(line), printed)
			return
		}
		rest = rest[at+1:]
	}
}
