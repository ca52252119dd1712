package run

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestCredentialsInManifest(t *testing.T) {
	token := "hf_" + strings.Repeat("aB3", 12)

	for _, tc := range []struct {
		value      string
		flags      []string
		moved      string
		isWarned   bool
		isRejected bool
	}{
		{value: "k7$$Vq9x", moved: "k7$Vq9x"},
		{value: "k7$(Vq$$9x", moved: "k7$(Vq$9x"},
		{value: "k7$$(Vq9x)$", moved: "k7$(Vq9x)$"},
		{value: "k7$(V&$$q)", moved: "k7$(V&$$q)"},
		{value: "$(OTHER)"},
		{value: "k7$$$(SUFFIX)", isWarned: true},
		{value: "$(USER):" + token, isRejected: true},
		{value: "$(USER):" + token, flags: []string{"DB_PASSWORD=$(A)b"}, moved: "$(A)b"},
	} {
		settings := &trainer.Trainer{Env: []corev1.EnvVar{{Name: "DB_PASSWORD", Value: tc.value}, {Name: "OUT", Value: "$(HOME)/out"}}}
		flags := &jobFlags{env: tc.flags}
		if err := flags.applyEnv(settings); err != nil {
			t.Fatal(err)
		}
		if got := flags.credentials["DB_PASSWORD"]; got != tc.moved {
			t.Errorf("%s: the Secret has %q, want %q", tc.value, got, tc.moved)
		}

		warning := ""
		err := checkUnmovableCredentials(settings.Env, func(text string) { warning += text })
		if (err != nil) != tc.isRejected || (warning != "") != tc.isWarned {
			t.Errorf("%s: got the error %v and the warning %q, want %+v", tc.value, err, warning, tc)
		}
		if err != nil && (strings.Contains(err.Error(), token) || !strings.Contains(err.Error(), "-e DB_PASSWORD")) {
			t.Errorf("got the error %q, want the -e form without the token", err)
		}
	}
}

func TestReferenceInURL(t *testing.T) {
	for value, wantWarning := range map[string]bool{"postgres://me:$(PW)@host/db": false, "postgres://me:k7Vq9xT2@$(HOST)/db": true} {
		isWarned := false
		err := checkUnmovableCredentials([]corev1.EnvVar{{Name: "DATABASE_URL", Value: value}}, func(string) { isWarned = true })
		if err != nil || isWarned != wantWarning {
			t.Errorf("%s: got the error %v and a warning: %t, want %t", value, err, isWarned, wantWarning)
		}
	}
}
