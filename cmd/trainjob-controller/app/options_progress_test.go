package app

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestEveryWrongProgressFlagIsNamedAtOnce(t *testing.T) {
	args := []string{
		"--webhook=false", "--bind-address=:1", "--progress-bind-address=:1", "--progress-url=http://progress", "--progress-interval=999ms",
	}
	_, wrong := webhookFlags(t, append(args, "--progress-server")...)
	want := []string{"--progress-server", "--progress-bind-address", "--progress-url", "--progress-interval"}
	if diff := cmp.Diff(want, wrong); diff != "" {
		t.Errorf("flags complained about (-want +got):\n%s", diff)
	}
	if _, wrong := webhookFlags(t, args...); len(wrong) > 0 {
		t.Errorf("without the progress server its flags do not matter: %v", wrong)
	}
	if _, wrong := webhookFlags(t, "--progress-server", "--progress-bind-address=9444"); len(wrong) != 1 {
		t.Errorf("flags complained about: %v, want --progress-bind-address", wrong)
	}
	if _, wrong := webhookFlags(t, "--progress-server", "--webhook-bind-address=:9444"); len(wrong) != 1 {
		t.Errorf("flags complained about: %v, want --progress-bind-address", wrong)
	}
	if _, wrong := webhookFlags(t, "--progress-server"); len(wrong) > 0 {
		t.Errorf("the defaults are wrong: %v", wrong)
	}
}

func TestPodsReachTheServiceUnlessAURLIsGiven(t *testing.T) {
	for given, want := range map[string]string{
		"":                           "https://trainjob-controller-progress.system.svc trainjob-controller-progress.system.svc",
		"https://example.com":        "https://example.com example.com",
		"https://example.com:8443/":  "https://example.com:8443 example.com",
		"https://[::1]:8443":         "https://[::1]:8443 ::1",
		"https://example.com/prefix": "",
		"https://:8443":              "",
		"https://me@example.com":     "",
		"example.com":                "",
	} {
		options, wrong := webhookFlags(t, "--progress-server", "--progress-url="+given)
		if (want == "") != (len(wrong) == 1) {
			t.Errorf("--progress-url=%s: flags complained about: %v", given, wrong)
		}
		if base, host := options.Progress.url("system"); want != "" && strings.Join([]string{base, host}, " ") != want {
			t.Errorf("--progress-url=%s: %s %s, want %s", given, base, host, want)
		}
	}
}
