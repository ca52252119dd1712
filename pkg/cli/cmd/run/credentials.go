package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/render/framework"
	"github.com/trainjob/controller/pkg/util/redact"
)

// credentialKeyPrefix starts the keys of environment variables in a run's Secret. A number follows,
// because not every name of an environment variable is a valid key.
const credentialKeyPrefix = "trainjob-env-"

// isReadByController reports whether the value of an environment variable changes how a TrainJob is
// rendered. The controller would not see it in a Secret.
func isReadByController(name string) bool {
	return name == trainer.EnvWorkerHook || name == framework.EnvClusterDomain
}

// looksLikeCredential recognizes a name such as WANDB_API_KEY, or a value such as a URL with a password.
func looksLikeCredential(name, value string) bool {
	return redact.IsSecret(name, value) || len(redact.FindSecrets(value)) > 0 || containsKnownCredential(value)
}

// containsKnownCredential reports whether a text certainly has a credential: one in a well-known
// format, or one from the user's environment.
func containsKnownCredential(text string) bool {
	return redact.ContainsToken(text) || len(redact.FindValues(text, localCredentials())) > 0
}

// findInCommand returns the positions of the credentials in each argument.
func findInCommand(command []string) [][]redact.Span {
	spans := redact.FindInArguments(command)
	if len(command) == 1 { // It can be a command line for a shell.
		spans[0] = redact.FindInScript(command[0])
	}

	local := localCredentials()
	for i, arg := range command {
		spans[i] = redact.Merge(spans[i], redact.FindValues(arg, local))
	}

	return spans
}

// minCredentialLength keeps a short value, such as "true" or "admin", from matching ordinary arguments.
const minCredentialLength = 16

// localCredentials returns the values of the credential variables in the user's environment. The
// user's shell has expanded an argument such as $WANDB_API_KEY, so only its value identifies it.
func localCredentials() []string {
	var values []string
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		value = strings.TrimSpace(value) // The shell drops the line break of a value that comes from a file.
		if len(value) >= minCredentialLength && redact.IsCredentialVariable(name, value) && !isLocalPath(value) {
			values = append(values, value, launch.Escape(value)) // The arguments of torchrun are escaped.
		}
	}

	return values
}

// maskLocalCredentials masks the values of localCredentials in a text.
func maskLocalCredentials(text string) string {
	return redact.Mask(text, redact.FindValues(text, localCredentials()))
}

// isLocalPath reports whether a value, such as that of PWD or SSH_AUTH_SOCK, starts with a file or a
// directory of this machine. A slash alone proves nothing, because a key of AWS can start with one.
func isLocalPath(value string) bool {
	if strings.HasPrefix(value, "~/") {
		return true
	}

	for path := filepath.Clean(value); path != filepath.Dir(path); path = filepath.Dir(path) {
		if _, err := os.Lstat(path); err == nil {
			return true
		}
	}

	return false
}

var (
	// expansionRegexp matches what the kubelet interprets in the value of an environment variable. See
	// https://kubernetes.io/docs/tasks/inject-data-application/define-interdependent-environment-variables/.
	expansionRegexp = regexp.MustCompile(`\$\$|\$\([^)]*\)`)
	// referencesRegexp matches a text that only refers to environment variables.
	referencesRegexp = regexp.MustCompile(`^(\$\([A-Za-z_][\w.-]*\))+$`)
	// passwordReferenceRegexp matches the user of a URL whose password is another variable.
	passwordReferenceRegexp = regexp.MustCompile(`://[^/:@]*:\$\([A-Za-z_][\w.-]*\)@`)
)

// unescape returns what a program receives for the value of an environment variable, unless that has a
// reference such as $(NAME), which only the kubelet can resolve.
func unescape(value string) (received string, hasReference bool) {
	received = expansionRegexp.ReplaceAllStringFunc(value, func(match string) string {
		if match == "$$" {
			return "$"
		}

		hasReference = hasReference || referencesRegexp.MatchString(match)

		return match
	})

	return received, hasReference
}

// checkUnmovableCredentials reports the credentials that must stay in the TrainJob, because their
// values have references. It returns an error for a known token, and otherwise warns.
func checkUnmovableCredentials(variables []corev1.EnvVar, warn func(string)) error {
	const advice = "put the credential in a variable of its own before it, and refer to that as $(NAME), or replace the value as with -e "

	for _, env := range variables {
		_, hasReference := unescape(env.Value)
		published := passwordReferenceRegexp.ReplaceAllString(env.Value, "://")
		hasCredential := containsKnownCredential(env.Value) || looksLikeCredential(env.Name, published)
		if !hasReference || referencesRegexp.MatchString(env.Value) || !hasCredential {
			continue
		}

		problem := "spec.trainer.env[" + env.Name + "] refers to another variable, so everyone who can read the TrainJob sees it"
		if containsKnownCredential(env.Value) {
			return errors.New(problem + ", and it has an access token: " + advice + env.Name)
		}

		warn(problem + ": if it has a credential, " + advice + env.Name)
	}

	return nil
}

// moveCredentials replaces environment variables with references to the TrainJob's Secret, and returns
// the data for that Secret. The view role can read TrainJobs and pods, but not Secrets.
func moveCredentials(job *trainer.TrainJob, secretName string, credentials map[string]string) map[string][]byte {
	data := map[string][]byte{}
	for i, env := range job.Spec.Trainer.Env {
		value, found := credentials[env.Name]
		if !found {
			continue
		}

		key := credentialKeyPrefix + strconv.Itoa(i)
		data[key] = []byte(value)
		selector := &corev1.SecretKeySelector{LocalObjectReference: corev1.LocalObjectReference{Name: secretName}, Key: key}
		job.Spec.Trainer.Env[i] = corev1.EnvVar{Name: env.Name, ValueFrom: &corev1.EnvVarSource{SecretKeyRef: selector}}
	}

	return data
}

// listCredentials returns the names of the environment variables whose values the launcher must mask.
// moved holds the values in the run's Secret, which also has copied ones that are no credentials.
func listCredentials(job *trainer.TrainJob, moved map[string]string) []string {
	// The value in a Secret of the user is unknown, so the name decides.
	const generatedValue = "x7Kq2mVb9ZpT4wLs"

	var names []string
	for _, env := range job.Spec.Trainer.Env {
		value, isMoved := moved[env.Name]
		isFromSecret := env.ValueFrom != nil && env.ValueFrom.SecretKeyRef != nil
		switch {
		case isArgumentEnv(env), isMoved && looksLikeCredential(env.Name, value):
			names = append(names, env.Name)
		case !isMoved && isFromSecret && redact.IsCredentialVariable(env.Name, generatedValue):
			names = append(names, env.Name)
		}
	}

	return names
}

// findCredentials returns the environment variables that moveCredentials has replaced. They share
// their references with the TrainJob.
func findCredentials(job *trainer.TrainJob) []corev1.EnvVar {
	var found []corev1.EnvVar
	for _, env := range ptr.Deref(job.Spec.Trainer, trainer.Trainer{}).Env {
		ref := ptr.Deref(env.ValueFrom, corev1.EnvVarSource{}).SecretKeyRef
		if ref != nil && strings.HasPrefix(ref.Key, credentialKeyPrefix) {
			found = append(found, env)
		}
	}

	return found
}

// inheritCredentials adds the values that an exported TrainJob has in its Secret to credentials. That
// Secret is deleted with the original, so the new TrainJob cannot keep referring to it.
func inheritCredentials(ctx context.Context, c *cluster.Client, job *trainer.TrainJob, credentials map[string]string) error {
	for _, env := range findCredentials(job) {
		ref := env.ValueFrom.SecretKeyRef
		secret, err := c.Core.Secrets(c.Namespace).Get(ctx, ref.Name, metav1.GetOptions{})
		if err != nil {
			return fmt.Errorf("failed to read %s from the Secret of the earlier run (%v): set it with --env", env.Name, err)
		}

		value, found := secret.Data[ref.Key]
		if !found {
			return fmt.Errorf("secret %q has no key %q for %s: set it with --env", ref.Name, ref.Key, env.Name)
		}

		credentials[env.Name] = string(value)
	}

	return nil
}
