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

// Section holds the heading and shell code blocks of a level-2 documentation section.
type Section struct {
	Heading string
	Blocks  []string
	// Output is the documented output of each block, or "" if no output is documented. It may omit lines, and "…"
	// matches any text.
	Output []string
}

// Guide parses a page in docs/ and returns the sections that contain shell code blocks.
func Guide(t *testing.T, page string) []Section {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(SourceDir(), "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	var sections []Section
	var block *strings.Builder
	documented := false
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSuffix(line, "\n")
		switch {
		case block == nil && strings.HasPrefix(line, "## "):
			sections = append(sections, Section{Heading: strings.TrimPrefix(line, "## ")})
		case block == nil && line == "```sh":
			block = &strings.Builder{}
		case block == nil && line == "```text":
			block, documented = &strings.Builder{}, true
		case block != nil && line == "```":
			last := &sections[len(sections)-1]
			if !documented {
				last.Blocks, last.Output = append(last.Blocks, block.String()), append(last.Output, "")
			} else if len(last.Output) > 0 { // Otherwise, the text is not the output of a command.
				last.Output[len(last.Output)-1] = block.String()
			}
			block, documented = nil, false
		case block != nil:
			block.WriteString(line + "\n")
		}
	}
	return slices.DeleteFunc(sections, func(s Section) bool { return len(s.Blocks) == 0 })
}

// Commands parses a page in docs/ and returns the shell commands ("$ " lines) that start with prefix. It fails the test if
// no commands match.
func Commands(t *testing.T, page, prefix string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(SourceDir(), "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for line := range strings.Lines(string(text)) {
		if command, prompted := strings.CutPrefix(line, "$ "); prompted && strings.HasPrefix(command, prefix) {
			all.WriteString(command)
		}
	}
	if all.Len() == 0 {
		t.Fatalf("docs/%s has no command that starts with %q", page, prefix)
	}
	return all.String()
}

// Manifests returns the YAML code blocks of a page in docs/.
func Manifests(t *testing.T, page string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(SourceDir(), "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, found := range manifestRegexp.FindAllStringSubmatch(string(text), -1) {
		all = append(all, found[1])
	}
	return all
}

var manifestRegexp = regexp.MustCompile("(?sm)^```yaml\n(.*?)^```$")

// Shell runs commands from the documentation in a temporary directory that links to artifacts/.
type Shell struct {
	env       *Env
	dir, path string
}

// NewShell returns a Shell with cluster administrator credentials.
func (e *Env) NewShell(t *testing.T) Shell {
	t.Helper()
	kubectl, err := e.kubectlPath(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s := Shell{env: e, dir: t.TempDir(), path: filepath.Dir(kubectl)}
	if err := os.Symlink(filepath.Join(SourceDir(), "artifacts"), filepath.Join(s.dir, "artifacts")); err != nil {
		t.Fatal(err)
	}
	return s
}

// AddPlugin builds the kubectl plugin and adds it and its completion script to the shell's PATH.
func (s *Shell) AddPlugin(t *testing.T) {
	t.Helper()
	dir, source := t.TempDir(), filepath.Join(SourceDir(), "cmd", "kubectl-trainjob")
	plugin, err := BuildBinary(t.Context(), "./cmd/kubectl-trainjob", false)
	if err != nil {
		t.Fatal(err)
	}
	link := func(file string) error { return os.Symlink(file, filepath.Join(dir, filepath.Base(file))) }
	if err := errors.Join(link(plugin), link(filepath.Join(source, "kubectl_complete-trainjob"))); err != nil {
		t.Fatal(err)
	}
	s.path = dir + ":" + s.path
}

// Run runs a block of commands and returns their combined output. It fails the test on error.
func (s Shell) Run(t *testing.T, block string) string {
	t.Helper()
	out, err := s.Try(t, block)
	if err != nil {
		t.Fatalf("documented commands failed:\n%s\nerror: %v\n%s", block, err, out)
	}
	return out
}

// Try is like Run but returns the error.
func (s Shell) Try(t *testing.T, block string) (string, error) {
	t.Helper()
	out, err := s.shell(t, block).CombinedOutput()
	return string(out), err
}

// Start runs a long-running command in the background until the test ends.
func (s Shell) Start(t *testing.T, command string) {
	t.Helper()
	cmd := s.shell(t, "exec "+command)
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // killed when the test's context is canceled
}

func (s Shell) shell(t *testing.T, block string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", block)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), "KUBECONFIG="+s.env.Cluster.Kubeconfig(), "PATH="+s.path+":"+os.Getenv("PATH"), goGCEnv, goMaxProcsEnv)
	return cmd
}

// Path returns the path of a file in the shell's working directory.
func (s Shell) Path(name string) string { return filepath.Join(s.dir, name) }

// Write creates a file in the shell's working directory.
func (s Shell) Write(t *testing.T, name, content string) {
	t.Helper()
	if err := os.WriteFile(s.Path(name), []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}

// ExpectOutput checks that output contains the documented lines in order, ignoring the amount of
// whitespace between words. "…" matches any text.
func ExpectOutput(t *testing.T, output, documented string) {
	t.Helper()
	rest := strings.Split(output, "\n")
	for line := range strings.Lines(documented) {
		var pattern []string
		for word := range strings.FieldsSeq(line) {
			pattern = append(pattern, strings.ReplaceAll(regexp.QuoteMeta(word), "…", ".*"))
		}
		expression := regexp.MustCompile(`^\s*` + strings.Join(pattern, `\s+`) + `\s*$`)
		at := slices.IndexFunc(rest, func(got string) bool { return expression.MatchString(got) })
		if at < 0 {
			t.Errorf("documented line %q is missing or out of order in the output:\n%s", strings.TrimSpace(line), output)
			return
		}
		rest = rest[at+1:]
	}
}
