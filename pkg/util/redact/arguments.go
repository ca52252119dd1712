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

// MaskArguments returns a copy of a command line in which what FindInArguments finds is masked. It is idempotent.
func MaskArguments(args []string) []string {
	masked := make([]string, len(args))
	for i, spans := range FindInArguments(args) {
		masked[i] = Mask(args[i], spans)
	}

	return masked
}

// FindInArguments returns the positions of the secrets in each argument of a command line. No shell
// splits an argument, so a value extends to its end, whatever characters it has. Only the inline script
// of a shell is searched as text.
func FindInArguments(args []string) [][]Span {
	script := shell.ScriptIndex(args)
	spans := make([][]Span, len(args))
	for i, arg := range args {
		followsFlag := i > 0 && flagRegexp.MatchString(args[i-1]) && !strings.HasPrefix(arg, "--")
		switch {
		case i > 0 && i == script:
			spans[i] = FindSecrets(arg)
		case followsFlag && isSecretArgument(args[i-1], arg):
			spans[i] = []Span{{End: len(arg)}}
		default:
			spans[i] = findInArgument(arg)
		}
	}

	return spans
}

func findInArgument(arg string) []Span {
	// An assignment can contain another one, as in --env=HF_TOKEN=VALUE.
	start := 0
	for range 2 {
		match := assignmentRegexp.FindStringSubmatch(arg[start:])
		if match == nil {
			break
		}

		start += len(match[0])
		if isSecretArgument(match[1], arg[start:]) {
			return Merge(findFormats(arg[:start]), []Span{{Start: start, End: len(arg)}})
		}
	}

	return FindSecrets(arg)
}

func isSecretArgument(name, value string) bool {
	return IsSecret(name, value) && !referenceRegexp.MatchString(value)
}
