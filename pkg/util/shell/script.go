package shell

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// MaxArgumentBytes is Linux's limit for one argument: 128 KiB, less the final null byte. A container
// with a longer one cannot start. See MAX_ARG_STRLEN in https://man7.org/linux/man-pages/man2/execve.2.html.
const MaxArgumentBytes = 128<<10 - 1

// IsShell reports whether an executable is a POSIX shell.
func IsShell(executable string) bool {
	return slices.Contains([]string{"sh", "ash", "bash", "dash", "zsh"}, path.Base(executable))
}

// Script returns SCRIPT if a command line is a shell with an inline script, as in bash -c SCRIPT.
// Only env can precede the shell. Otherwise, it returns "".
func Script(args []string) string {
	index := ScriptIndex(args)
	if index == 0 {
		return ""
	}

	for _, arg := range args[:slices.IndexFunc(args, IsShell)] {
		belongsToEnv := path.Base(arg) == "env" || strings.HasPrefix(arg, "-") || strings.Contains(arg, "=")
		if !belongsToEnv {
			return ""
		}
	}

	return args[index]
}

// ScriptIndex returns the index of the inline script in a command line, or 0 if it has none. Any
// program, such as mpirun, can precede the shell.
func ScriptIndex(args []string) int {
	start := slices.IndexFunc(args, IsShell)
	if start < 0 {
		return 0
	}

	isInline := false
	for i := start + 1; i < len(args); i++ {
		switch arg := args[i]; {
		case strings.HasPrefix(arg, "--"):
		case strings.HasPrefix(arg, "-"), strings.HasPrefix(arg, "+"):
			isInline = isInline || strings.Contains(arg, "c")
			if strings.ContainsAny(arg, "oO") {
				i++ // Skip the name of the option, as in -eo pipefail.
			}
		case isInline:
			return i
		default:
			return 0 // The shell runs a file.
		}
	}

	return 0
}

// ArgumentBytes returns the length of a container's argument once the kubelet has unescaped it. A
// reference such as $(NAME) counts as it is written.
func ArgumentBytes(arg string) int { return len(arg) - strings.Count(arg, "$$") }

var plainWordRegexp = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// IsPlainWord reports whether a word needs no quotes.
func IsPlainWord(word string) bool { return plainWordRegexp.MatchString(word) }

// Quote formats a command line for a POSIX shell.
func Quote(args []string) string {
	words := slices.Clone(args)
	for i, word := range words {
		if !IsPlainWord(word) {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}

	return strings.Join(words, " ")
}
