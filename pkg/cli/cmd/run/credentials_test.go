package run

import (
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/render/framework"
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

func TestCredentialsOfTheEnvironment(t *testing.T) {
	// No name in the commands, and no format, identifies these values.
	for _, key := range []string{"3f9a0c71d2e84b56a7c13f9a0c71d2e84b56a7c1", "/Jal7rXUtnFEMI/K7MDENG+bPxRfiCY", "k7$Vq9x$T2mLp4Zr8"} {
		t.Setenv("WANDB_API_KEY", key)
		for _, template := range []string{
			"train.py|--use_wandb|§", "train.py|logger=a,§,§", "wandb|login|--host|https://example.com|§",
			"sh|-c|aws configure set aws_secret_access_key § && train", `echo "§" && train`,
		} {
			args := strings.Split(strings.ReplaceAll(template, "§", key), "|")
			command := launch.Parse(args, func(string) bool { return true }).Command(framework.Torch)
			hidden := extractCredentials(command)
			for _, public := range []string{strings.Join(hidden.escaped, " "), quoteMasked(args), quoteMasked(command)} {
				if strings.Contains(public, key[:4]) || strings.Contains(public, key[len(key)-4:]) {
					t.Errorf("%s: the key remains in %s", template, public)
				}
			}
			if want := strings.Count(template, "§"); len(hidden.values) != want {
				t.Errorf("%s: the Secret has %v, want %d values", template, hidden.values, want)
			}
		}

		flags := &jobFlags{env: []string{"OPTIONS=--log " + key}}
		if err := flags.applyEnv(&trainer.Trainer{}); err != nil || flags.credentials["OPTIONS"] != "--log "+key {
			t.Errorf("the Secret has %v (error: %v), want the variable that contains the key", flags.credentials, err)
		}
		if err := checkUnmovableCredentials([]corev1.EnvVar{{Name: "OPTIONS", Value: "$(A) " + key}}, func(string) {}); err == nil {
			t.Error("got no error for a key that must stay in the TrainJob")
		}
	}
}

func TestOrdinaryValuesOfTheEnvironment(t *testing.T) {
	dir := t.TempDir()
	for name, value := range map[string]string{
		"PWD":                            dir,
		"SSH_AUTH_SOCK":                  filepath.Join(dir, "gone", "agent.1"),
		"GOOGLE_APPLICATION_CREDENTIALS": "~/keys/service-account.json",
		"DB_PASSWORD":                    "fifteen-letters",
		"WANDB_PROJECT":                  "3f9a0c71d2e84b56a7c1",
	} {
		t.Setenv(name, value)
		if hidden := extractCredentials([]string{"train", "--out", value}); len(hidden.values) > 0 {
			t.Errorf("the value of %s is taken for a credential", name)
		}
	}
}

func TestNamesInTheEnvironment(t *testing.T) {
	for name, value := range map[string]string{
		"BUILDKITE_STEP_KEY": "finetune-llama-nightly",
		"SONAR_PROJECT_KEY":  "acme_speech-recognition",
		"MODEL_KEY":          "meta-llama/Llama-3.1-8B",
		"S3_KEY":             "datasets/train.parquet",
		"IMAGE_PULL_SECRET":  "registry-credentials",
		"SECRET_NAME":        "hub-token-7f9c8d6b5k",
		"HF_TOKEN_PATH":      "/no-such-mount/hf/token",
		"AUTH_USER":          "ana.lopez@example.com",
	} {
		t.Setenv(name, value)
		if hidden := extractCredentials([]string{"train", "--from", value}); len(hidden.values) > 0 {
			t.Errorf("the value of %s is taken for a credential", name)
		}
		if err := checkUnmovableCredentials([]corev1.EnvVar{{Name: "OUT", Value: "$(ROOT)/" + value}}, func(string) {}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestChosenCredentialsOfTheEnvironment(t *testing.T) {
	for name, value := range map[string]string{
		"DB_PASSWORD":           "correct-horse-battery",
		"JUPYTER_TOKEN":         "please-let-me-in-now",
		"AWS_SECRET_ACCESS_KEY": "minio-for-the-lab",
		"CLIENT_SECRET":         "nobody-knows-this",
		"KAGGLE_KEY":            "3f9a0c71d2e84b56a7c1\n", // The shell removes the line break from $KAGGLE_KEY.
	} {
		t.Setenv(name, value)
		if hidden := extractCredentials([]string{"train", "--with", strings.TrimSpace(value)}); len(hidden.values) != 1 {
			t.Errorf("the value of %s stays in the command", name)
		}
	}
}
