// Package plugin runs the kubectl plugin in tests.
package plugin

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/trainjob/controller/pkg/cli"
	"github.com/trainjob/controller/pkg/util/shell"
	"github.com/trainjob/controller/test/util/harness"
)

// User runs commands in one namespace.
type User struct {
	Kubeconfig string
	Namespace  string
	// Timeout limits each wait for a command.
	Timeout time.Duration
	// Stdin is the standard input of commands. If it is nil, they read nothing.
	Stdin io.Reader
	// Binary is the path of the plugin. If it is empty, commands run in this process.
	Binary string
}

// NewEditor returns a user who has the edit role in a namespace. The project's user roles must be installed.
func NewEditor(t *testing.T, env *harness.Env, namespace string) User {
	t.Helper()

	name := "editor-" + namespace
	user := User{Kubeconfig: filepath.Join(t.TempDir(), "kubeconfig"), Namespace: namespace, Timeout: harness.Timeout}
	harness.Must(t, env.Cluster.WriteKubeconfig(user.Kubeconfig, name))
	env.Kubectl(t, "-n", namespace, "create", "rolebinding", "editor", "--clusterrole=edit", "--user="+name)

	harness.Eventually(t, harness.Timeout, func() string {
		if out, err := env.TryKubectl(t.Context(), "-n", namespace, "auth", "can-i", "create", "trainjobs", "--as="+name); err != nil {
			return "the role binding has not taken effect: " + out
		}

		return ""
	})

	return user
}

// Command is a running command.
type Command struct {
	// Interrupt has the effect of Ctrl-C.
	Interrupt func()

	t        *testing.T
	args     []string
	timeout  time.Duration
	stdout   buffer
	combined buffer
	exited   chan struct{}
	code     int
}

// Start starts a command, which is interrupted when the test ends.
func (u User) Start(t *testing.T, args ...string) *Command {
	ctx, cancel := context.WithCancel(t.Context())
	c := &Command{Interrupt: cancel, t: t, args: args, timeout: u.Timeout, exited: make(chan struct{})}
	streams := genericiooptions.IOStreams{In: strings.NewReader(""), Out: io.MultiWriter(&c.stdout, &c.combined), ErrOut: &c.combined}
	if u.Stdin != nil {
		streams.In = u.Stdin
	}

	go func() {
		defer close(c.exited)
		c.code = u.run(ctx, slices.Concat([]string{"--kubeconfig", u.Kubeconfig, "-n", u.Namespace}, args), streams)
	}()
	t.Cleanup(func() { <-c.exited })

	return c
}

// run returns the exit code of a command, or -1 if the binary cannot start or is killed.
func (u User) run(ctx context.Context, args []string, streams genericiooptions.IOStreams) int {
	if u.Binary == "" {
		return cli.RunContext(ctx, args, streams)
	}

	cmd := exec.CommandContext(ctx, u.Binary, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = streams.In, streams.Out, streams.ErrOut
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = u.Timeout
	if err := cmd.Run(); cmd.ProcessState == nil {
		fmt.Fprintln(streams.ErrOut, err)
	}

	return cmd.ProcessState.ExitCode()
}

// Stdout returns the standard output so far.
func (c *Command) Stdout() string { return c.stdout.String() }

// Output returns the standard output and standard error so far.
func (c *Command) Output() string { return c.combined.String() }

// Transcript returns the command line and its output so far.
func (c *Command) Transcript() string {
	return "$ kubectl trainjob " + shell.Quote(c.args) + "\n" + c.Output()
}

// WaitFor waits until the output contains all texts.
func (c *Command) WaitFor(texts ...string) *Command {
	c.t.Helper()

	harness.Eventually(c.t, c.timeout, func() string {
		select {
		case <-c.exited:
			if missing := c.findMissing(texts); missing != "" {
				c.t.Fatal(missing)
			}
		default:
		}

		return c.findMissing(texts)
	})

	return c
}

// ExpectExit waits until the command exits, and checks its exit code and that its output contains all texts.
func (c *Command) ExpectExit(code int, texts ...string) *Command {
	c.t.Helper()

	select {
	case <-c.exited:
	case <-time.After(c.timeout):
		c.t.Fatalf("kubectl trainjob %q has not exited:\n%s", c.args, c.Output())
	}

	if c.code != code {
		c.t.Fatalf("kubectl trainjob %q exited with code %d, want %d:\n%s", c.args, c.code, code, c.Output())
	}
	if missing := c.findMissing(texts); missing != "" {
		c.t.Error(missing)
	}

	return c
}

// Find returns the text that the last group of a regular expression matches in the output so far, such as a suggested command.
func (c *Command) Find(pattern string) string {
	c.t.Helper()

	groups := regexp.MustCompile(pattern).FindStringSubmatch(c.Output())
	if groups == nil {
		c.t.Fatalf("the output of kubectl trainjob %q does not match %q:\n%s", c.args, pattern, c.Output())
	}

	return groups[len(groups)-1]
}

func (c *Command) findMissing(texts []string) string {
	output := c.Output()
	for _, text := range texts {
		if !strings.Contains(output, text) {
			return fmt.Sprintf("the output of kubectl trainjob %q does not contain %q:\n%s", c.args, text, output)
		}
	}

	return ""
}

type buffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *buffer) Write(data []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	return b.text.Write(data)
}

func (b *buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()

	return b.text.String()
}

// WriteFile writes a file of a project, and creates its directories.
func WriteFile(t *testing.T, dir, name, content string) {
	t.Helper()

	file := filepath.Join(dir, name)
	harness.Must(t, os.MkdirAll(filepath.Dir(file), 0o755))
	harness.Must(t, os.WriteFile(file, []byte(content), 0o644))
}
