package app

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// ready runs the command.
func ready(t *testing.T, args ...string) (string, error) {
	t.Helper()
	var out bytes.Buffer
	cmd := NewCommand()
	cmd.SetArgs(append([]string{"ready"}, args...))
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	err := cmd.Execute()
	return out.String(), err
}

func TestReadyWaitsUntilTheControllerIs(t *testing.T) {
	var asked atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if asked.Add(1) == 1 {
			http.Error(w, "jobsets cannot be listed", http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	out, err := ready(t, "--url", server.URL+"/readyz")
	if err != nil || out != server.URL+"/readyz is ready\n" {
		t.Errorf("it said %q, %v", out, err)
	}
	if asked.Load() != 2 {
		t.Errorf("it asked %d times, want 2", asked.Load())
	}
}

func TestReadySaysWhatTheControllerWaitsFor(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "jobsets cannot be listed", http.StatusServiceUnavailable)
	}))
	defer server.Close()
	for name, test := range map[string]struct {
		args []string
		want string
	}{
		"the last answer":     {[]string{"--url", server.URL, "--timeout", "500ms"}, "jobsets cannot be listed"},
		"nobody answers":      {[]string{"--url", "http://127.0.0.1:1", "--timeout", "500ms"}, "refused"},
		"an address, no URL":  {[]string{"--url", "localhost:8080"}, `"localhost:8080" is no URL such as`},
		"an unknown argument": {[]string{"now"}, "now"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := ready(t, test.args...); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("it failed with %v, want one that has %q", err, test.want)
			}
		})
	}
}
