package launch

import (
	_ "embed"
	"regexp"
	"slices"
	"strings"
)

// The paths in the training container. bootstrap.py has the same layout.
const (
	rootDir = "/trainjob"
	// CodeDir is the working directory. It must be writable.
	CodeDir = rootDir + "/code"
	// PackagesDir receives the requirements. It must be writable.
	PackagesDir = rootDir + "/packages"
	// ArchiveDir contains ArchiveFile.
	ArchiveDir = rootDir + "/archive"
	// ArchiveFile is the name of the compressed tar archive.
	ArchiveFile = "code.tar.gz"
)

//go:embed bootstrap.py
var bootstrap string

// Wrapper returns a container command that unpacks the archive, installs a requirements file unless it is "", and then
// executes the container's arguments.
func Wrapper(requirements string) []string {
	return EscapeAll([]string{"python3", "-c", bootstrap, rootDir, requirements})
}

// Program is a parsed command line. If it has neither a script nor a module, Args is a command that runs as given.
type Program struct {
	Script string
	Module string
	Args   []string
}

// Parse recognizes SCRIPT and -m MODULE, also after python or python -u. args must not be empty.
func Parse(args []string) Program {
	rest := args
	isPython := args[0] == "python" || args[0] == "python3"
	if isPython {
		rest = rest[1:]
		if len(rest) > 0 && rest[0] == "-u" {
			rest = rest[1:]
		}
	}

	switch {
	case len(rest) >= 2 && rest[0] == "-m":
		if isLauncherModule(rest[1]) {
			return Program{Args: append([]string{"python", "-u"}, rest...)}
		}

		return Program{Module: rest[1], Args: rest[2:]}
	case len(rest) == 0 || strings.HasPrefix(rest[0], "-"):
		return Program{Args: args}
	case isPython || strings.HasSuffix(rest[0], ".py"):
		return Program{Script: rest[0], Args: rest[1:]}
	}

	return Program{Args: args}
}

// isLauncherModule reports whether a module starts the workers itself.
func isLauncherModule(module string) bool {
	return slices.Contains([]string{"torch.distributed.run", "torch.distributed.launch", "accelerate.commands.launch"}, module)
}

// Command returns the command line with the launcher of a framework, such as "torch".
func (p Program) Command(framework string) []string {
	// Without "--", torchrun rejects the program's --log as an ambiguous abbreviation of its own options. It also expands
	// $local_rank and $$, so its arguments are escaped once more than the kubelet requires.
	switch {
	case p.Script != "" && framework == "torch":
		return EscapeAll(append([]string{"torchrun", "--", p.Script}, p.Args...))
	case p.Module != "" && framework == "torch":
		return EscapeAll(append([]string{"torchrun", "-m", "--", p.Module}, p.Args...))
	case p.Script != "":
		return append([]string{"python", "-u", p.Script}, p.Args...)
	case p.Module != "":
		return append([]string{"python", "-u", "-m", p.Module}, p.Args...)
	}

	return p.Args
}

// Escape protects an argument or the value of an environment variable from the kubelet, which expands $(NAME) and $$.
func Escape(value string) string { return strings.ReplaceAll(value, "$", "$$") }

// EscapeAll returns a copy of args with Escape applied.
func EscapeAll(args []string) []string {
	escaped := make([]string, len(args))
	for i, arg := range args {
		escaped[i] = Escape(arg)
	}

	return escaped
}

var plainWordRegexp = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// Quote formats a command line for a POSIX shell.
func Quote(args []string) string {
	words := slices.Clone(args)
	for i, word := range words {
		if !plainWordRegexp.MatchString(word) {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}

	return strings.Join(words, " ")
}
