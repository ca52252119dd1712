package redact

import (
	"regexp"
	"strings"

	"github.com/trainjob/controller/pkg/util/shell"
)

var (
	// flagRegexp matches a flag whose value is the next argument.
	flagRegexp = regexp.MustCompile(`^-[\w.-]+$`)
	// assignmentRegexp captures the name in --flag=VALUE, NAME=VALUE and Hydra's +group.name=VALUE.
	assignmentRegexp = regexp.MustCompile(`^\+*([\w./@-]+)=`)
	// referenceRegexp matches a value that the kubelet replaces with an environment variable.
	referenceRegexp = regexp.MustCompile(`^\$\([A-Z_][A-Z0-9_]*\)$`)
)

// MaskArguments returns a copy of a command line with its secrets masked. No shell splits an argument,
// so a value extends to its end, whatever characters it has. Only the inline script of a shell is
// masked as text. MaskArguments is idempotent.
func MaskArguments(args []string) []string {
	script := shell.ScriptIndex(args)
	masked := make([]string, len(args))
	for i, arg := range args {
		followsFlag := i > 0 && flagRegexp.MatchString(args[i-1]) && !strings.HasPrefix(arg, "--")
		switch {
		case i > 0 && i == script:
			masked[i] = MaskSecrets(arg)
		case followsFlag && isSecretArgument(args[i-1], arg):
			masked[i] = MaskedValue
		default:
			masked[i] = maskArgument(arg)
		}
	}

	return masked
}

func maskArgument(arg string) string {
	// An assignment can contain another one, as in --env=HF_TOKEN=VALUE.
	value := arg
	for range 2 {
		match := assignmentRegexp.FindStringSubmatch(value)
		if match == nil {
			break
		}

		value = value[len(match[0]):]
		if isSecretArgument(match[1], value) {
			return MaskSecrets(strings.TrimSuffix(arg, value)) + MaskedValue
		}
	}

	return MaskSecrets(arg)
}

func isSecretArgument(name, value string) bool {
	return IsSecret(name, value) && !referenceRegexp.MatchString(value)
}
