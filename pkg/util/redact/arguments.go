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
			spans[i] = FindInScript(arg)
		case followsFlag && isSecretArgument(args[i-1], arg) && !isOrdinaryOption(args[i-1], arg):
			spans[i] = []Span{{End: len(arg)}}
		default:
			// The first argument of a container can continue the command of its image.
			before := "command "
			if i > 0 {
				before = args[i-1][max(len(args[i-1])-maxLookaheadBytes, 0):] + " "
			}
			spans[i] = findInArgument(arg, before)
		}
	}

	return spans
}

// findInArgument returns the positions of the secrets in an argument. before is the command line that precedes it.
func findInArgument(arg, before string) []Span {
	// An assignment can contain another one, as in --env=HF_TOKEN=VALUE.
	start := 0
	for range 2 {
		match := assignmentRegexp.FindStringSubmatch(arg[start:])
		if match == nil {
			break
		}

		name := match[1]
		start += len(match[0])
		switch value := arg[start:]; {
		case !isSecretArgument(name, value):
			before = arg[:start]
		case isOption(name, before) && isOrdinaryOption(name, value):
			return findFormats(arg)
		default:
			return Merge(findFormats(arg[:start]), []Span{{Start: start, End: len(arg)}})
		}
	}

	return FindSecrets(arg)
}

func isSecretArgument(name, value string) bool {
	return IsSecret(name, value) && !referenceRegexp.MatchString(value)
}
