package run

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/redact"
	"github.com/trainjob/controller/pkg/util/shell"
)

// argumentEnvPrefix starts the names of the environment variables that hold the credentials of a
// command. A number follows.
const argumentEnvPrefix = "TRAINJOB_ARGUMENT_"

// howToPassCredential is the advice for a credential that must stay in the command. A reference
// such as $NAME would also hide the command from the controller.
const howToPassCredential = "pass the command without quotes around it, or let the program read an environment variable, as with -e HF_TOKEN"

func isArgumentEnv(env corev1.EnvVar) bool { return strings.HasPrefix(env.Name, argumentEnvPrefix) }

// hideArguments sets the command of the TrainJob, with a reference in place of each credential, and
// adds those to credentials. It returns the container's arguments for the launcher.
func (p *plan) hideArguments(c *cluster.Client, credentials map[string]string) ([]string, error) {
	hidden := extractCredentials(p.command)
	if len(hidden.values) == 0 {
		return hidden.escaped, nil
	}

	job := p.job.DeepCopy()
	removeCodePatch(job) // As for p.pod.
	job.Spec.Trainer.Command = hidden.command[:1]
	job.Spec.Trainer.Args = hidden.command[1:]
	for _, env := range hidden.values {
		job.Spec.Trainer.Env = append(job.Spec.Trainer.Env, corev1.EnvVar{Name: env.Name})
	}

	_, template, err := cluster.RenderTrainingPod(job, p.runtime)
	if err != nil {
		return nil, err
	}

	// The controller recognizes a tool such as LLaMA-Factory in a shell's command line only if that has no
	// references. Otherwise, it would omit the tool's environment variables, and each pod would train alone.
	rendered := slices.DeleteFunc(trainjob.FindContainer(template.Spec.Containers, trainer.ContainerNode).Env, isArgumentEnv)
	if !slices.EqualFunc(rendered, p.node().Env, func(a, b corev1.EnvVar) bool { return a.Name == b.Name }) {
		if slices.ContainsFunc(p.command, containsKnownCredential) {
			return nil, errors.New("the command has an access token, which everyone who can read the TrainJob would see: " + howToPassCredential)
		}

		c.Warn("the command may have a credential, which everyone who can read the TrainJob sees: " + howToPassCredential)

		return launch.EscapeAll(p.command), nil
	}

	p.job.Spec.Trainer = job.Spec.Trainer
	for _, env := range hidden.values {
		credentials[env.Name] = env.Value
	}

	return hidden.escaped, nil
}

// hiddenCommand is a command in which references such as $(NAME) stand for the credentials. The
// kubelet replaces them, and does not interpret the values, so the program receives the original.
type hiddenCommand struct {
	// command is for validation. In escaped, the kubelet expands nothing but the references.
	command []string
	escaped []string
	values  []corev1.EnvVar
}

// extractCredentials replaces everything that findInCommand finds.
func extractCredentials(command []string) hiddenCommand {
	hidden := hiddenCommand{command: make([]string, len(command)), escaped: make([]string, len(command))}
	for i, spans := range findInCommand(command) {
		var plain, escaped string
		copied := 0
		for _, span := range spans {
			name := argumentEnvPrefix + strconv.Itoa(len(hidden.values)+1)
			hidden.values = append(hidden.values, corev1.EnvVar{Name: name, Value: command[i][span.Start:span.End]})

			public := command[i][copied:span.Start]
			plain += public + "$(" + name + ")"
			escaped += launch.Escape(public) + "$(" + name + ")"
			copied = span.End
		}

		hidden.command[i] = plain + command[i][copied:]
		hidden.escaped[i] = escaped + launch.Escape(command[i][copied:])
	}

	return hidden
}

// quoteMasked formats a command line for display, without its credentials.
func quoteMasked(args []string) string {
	words := make([]string, len(args))
	for i, spans := range findInCommand(args) {
		words[i] = redact.Mask(args[i], spans)

		// The parentheses of the placeholder are no reason for quotes.
		plain := strings.ReplaceAll(words[i], redact.MaskedValue, "_")
		if len(spans) == 0 || shell.Quote([]string{plain}) != plain {
			words[i] = shell.Quote([]string{words[i]})
		}
	}

	return strings.Join(words, " ")
}
