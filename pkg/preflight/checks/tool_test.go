package checks

import (
	"context"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

func runScript(ctx context.Context, t *testing.T, script string) toolResult {
	c := &checker{Config: newConfig(t, map[string]string{"tool": script})}
	return c.runTool(ctx, c.Environ, "tool")
}

func TestRunTool(t *testing.T) {
	t.Parallel()
	t.Run("limits the output", func(t *testing.T) {
		got := runScript(t.Context(), t, "yes | head -c 3000000; echo first >&2; echo last >&2; exit 7")
		if len(got.stdout) != maxOutputBytes || got.lastLine() != "last" || got.exitCode != 7 {
			t.Errorf("got %d bytes of stdout, last line %q and exit code %d, want %d, %q and 7",
				len(got.stdout), got.lastLine(), got.exitCode, maxOutputBytes, "last")
		}
	})
	t.Run("kills a descendant that keeps the pipes open", func(t *testing.T) {
		t.Parallel()
		got := runScript(t.Context(), t, "sleep 600 & echo $!")
		if got.exitCode != 0 || got.timedOut {
			t.Errorf("got %+v, want a successful exit", got)
		}
		waitForExit(t, got.stdout)
	})
	t.Run("kills processes that ignore SIGTERM", func(t *testing.T) {
		t.Parallel()
		started := t.TempDir() + "/started"
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		done := make(chan toolResult, 1)
		go func() { done <- runScript(ctx, t, "trap '' TERM; sleep 600 & echo $! >"+started+"; wait") }()
		var pid []byte
		waitFor(t, "the script has started", func() bool {
			pid, _ = os.ReadFile(started)
			return len(pid) > 0
		})
		cancel()
		if got := <-done; !got.timedOut || got.exitCode != -1 {
			t.Errorf("got %+v, want a timeout and exit code -1", got)
		}
		waitForExit(t, string(pid))
	})
}

func waitForExit(t *testing.T, output string) {
	t.Helper()
	pid, err := strconv.Atoi(strings.TrimSpace(output))
	if err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the process has exited", func() bool {
		stat, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
		return syscall.Kill(pid, 0) != nil || strings.Contains(string(stat), ") Z ")
	})
}
