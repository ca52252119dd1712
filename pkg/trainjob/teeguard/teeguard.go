// Package teeguard keeps a final tee in a container's inline script from hiding a failure. The script is untrusted.
package teeguard

import (
	"path"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
	"mvdan.cc/sh/v3/syntax"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/util/shell"
)

// suffix follows a script, and has the effect of pipefail on the last pipeline alone. The option
// itself would also reach sourced files, eval, traps and, if SHELLOPTS is exported, other scripts.
//
// The shell tests the environment variable, because its value can come from a Secret or from the
// image. Outside a subshell, exit would make a login shell run ~/.bash_logout. The && keeps an
// ERR trap from running.
const suffix = "\n\n" + `(set -- "$?" "${PIPESTATUS[0]}"; ` +
	`[ "$1" != 0 ] || [ "${` + trainer.EnvIgnoreErrors + `-}" = true ] || shift; exit "$1") && :`

// Add returns a container's command line in which an inline bash script that ends in
// PROGRAM | tee FILE exits with the code of that program. It returns any other command line
// unchanged, as it does a script that would become too long to start. It never modifies args.
//
// No other pipeline is affected, because a healthy one can contain a failure: grep finds nothing,
// or yes loses its reader.
func Add(args []string) []string {
	index := shell.ScriptIndex(args)
	isBash := index > 0 && path.Base(args[slices.IndexFunc(args, shell.IsShell)]) == "bash"
	if !isBash || !strings.Contains(args[index], "tee") {
		return args
	}

	file, err := shell.Parse(shell.Unescape(args[index]))
	if err != nil || len(file.Stmts) == 0 {
		return args
	}
	if !hidesFailure(file, lastCommand(file.Stmts[len(file.Stmts)-1])) || hasMadeChoice(args, index) {
		return args
	}

	changed := closeHereDocument(args[index], file) + suffix
	if shell.ArgumentBytes(changed) > shell.MaxArgumentBytes {
		return args
	}

	return slices.Replace(slices.Clone(args), index, index+1, changed)
}

// hasMadeChoice reports whether the author of the script in args[index] turns pipefail on or off, or
// sets the opt-out. A comment or a message that only names them is no choice.
func hasMadeChoice(args []string, index int) bool {
	line := shell.Read(args)
	setsOptOut := func(word string) bool { return strings.HasPrefix(word, trainer.EnvIgnoreErrors+"=") }
	setsOption := func(call shell.Call) bool {
		isBuiltin := slices.Contains([]string{"eval", "set", "shopt"}, call.Args[0])
		return isBuiltin && strings.Contains(strings.Join(call.Args, " "), "pipefail")
	}

	return slices.Contains(args[:index], "pipefail") || slices.ContainsFunc(line.Calls, setsOption) || slices.ContainsFunc(line.Words, setsOptOut)
}

// closeHereDocument appends the delimiter of a here-document that reaches the end of a script. bash
// only warns about that, and would take any further line for its content.
func closeHereDocument(script string, file *syntax.File) string {
	longer, err := shell.Parse(shell.Unescape(script) + "\n\n:")
	if err != nil || len(longer.Stmts) > len(file.Stmts) {
		return script
	}

	for _, redirect := range slices.Backward(findAll[*syntax.Redirect](file)) {
		if redirect.Op == syntax.Hdoc || redirect.Op == syntax.DashHdoc {
			return strings.TrimSuffix(script, "\n") + "\n" + strings.TrimPrefix(shell.Literal(redirect.Word), `\`)
		}
	}

	return script
}

// Remove returns a copy of a command line as it was before Add.
func Remove(args []string) []string {
	original := slices.Clone(args)
	for i, arg := range args {
		original[i] = strings.TrimSuffix(arg, suffix)
	}

	return original
}

// IsAdded reports whether Add has changed a command line. It does not parse the script.
func IsAdded(args []string) bool {
	return slices.ContainsFunc(args, func(arg string) bool { return strings.Contains(arg, suffix) })
}

// lastCommand returns the end of a list such as cd src && make, or else the statement itself.
func lastCommand(statement *syntax.Stmt) *syntax.Stmt {
	if list, ok := statement.Cmd.(*syntax.BinaryCmd); ok && list.Op == syntax.AndStmt && !statement.Background {
		return list.Y
	}

	return statement
}

// hidesFailure reports whether a statement is PROGRAM | tee FILE, and a nonzero exit code of that
// program means that it has failed.
func hidesFailure(file *syntax.File, statement *syntax.Stmt) bool {
	source := pipedToTee(statement)
	if source == nil || stopsEarly(file, sets.New(findAll[*syntax.CallExpr](source)...)) {
		return false
	}

	if call, ok := source.Cmd.(*syntax.CallExpr); ok && !definesFunction(file, program(call)) {
		// The exit code of these programs is an answer, not a failure.
		return !slices.Contains([]string{"cmp", "diff", "egrep", "grep"}, program(call))
	}

	// A longer pipeline, or one in a group or a function, often ends in such a filter.
	hasPipe := func(part *syntax.Stmt) bool {
		return slices.ContainsFunc(findAll[*syntax.BinaryCmd](part), shell.IsPipe)
	}

	return !hasPipe(source) && !slices.ContainsFunc(findOutermost(file, isFunction), hasPipe)
}

func definesFunction(file *syntax.File, name string) bool {
	return slices.ContainsFunc(findAll[*syntax.FuncDecl](file), func(function *syntax.FuncDecl) bool {
		return function.Name != nil && function.Name.Value == name
	})
}

// pipedToTee returns the command whose output a statement in the foreground passes to tee, or nil.
func pipedToTee(statement *syntax.Stmt) *syntax.Stmt {
	if statement == nil || statement.Negated || statement.Background {
		return nil
	}

	switch command := statement.Cmd.(type) {
	case *syntax.TimeClause:
		return pipedToTee(command.Stmt)
	case *syntax.BinaryCmd:
		if sink, ok := command.Y.Cmd.(*syntax.CallExpr); ok && shell.IsPipe(command) && program(sink) == "tee" {
			return command.X
		}
	}

	return nil
}

// stopsEarly reports whether a script may send a signal to one of the commands.
func stopsEarly(file *syntax.File, commands sets.Set[*syntax.CallExpr]) bool {
	isBackground := func(statement *syntax.Stmt) bool { return statement.Background }
	runsInBackground := runsAny(file, isBackground, commands)
	timeouts := timeoutVariables(file)

	killsByName := sets.New[*syntax.CallExpr]()
	for _, call := range findAll[*syntax.CallExpr](file) {
		switch {
		case commands.Has(call) && mentions(call, "timeout"), commands.Has(call) && startsWithVariable(call, timeouts):
			return true
		case runsInBackground && mentions(call, "kill", "pkill", "killall"):
			// Otherwise, the script kills a helper such as TensorBoard, or a leftover process.
			return true
		case mentions(call, "pkill", "killall", "pgrep", "pidof"):
			killsByName.Insert(call)
		}
	}

	return runsAny(file, isBackground, killsByName) || runsAny(file, isFunction, killsByName)
}

// runsAny reports whether any of the commands is in a matching statement.
func runsAny(file *syntax.File, matches func(*syntax.Stmt) bool, commands sets.Set[*syntax.CallExpr]) bool {
	return slices.ContainsFunc(findOutermost(file, matches), func(statement *syntax.Stmt) bool {
		return commands.HasAny(findAll[*syntax.CallExpr](statement)...)
	})
}

// timeoutVariables returns the variables that hold a timeout command, as after LIMIT="timeout 1h" or
// LIMIT=(timeout 1h).
func timeoutVariables(file *syntax.File) sets.Set[string] {
	names := sets.New[string]()
	for _, assignment := range findAll[*syntax.Assign](file) {
		value := assignment.Value
		if assignment.Array != nil && len(assignment.Array.Elems) > 0 {
			value = assignment.Array.Elems[0].Value
		}
		if assignment.Name == nil || value == nil {
			continue
		}
		if first, _, _ := strings.Cut(shell.Literal(value), " "); path.Base(first) == "timeout" {
			names.Insert(assignment.Name.Value)
		}
	}

	return names
}

// startsWithVariable reports whether one of the variables names the program of a command.
func startsWithVariable(call *syntax.CallExpr, names sets.Set[string]) bool {
	if len(call.Args) == 0 {
		return false
	}

	part := call.Args[0].Parts[0]
	if quoted, ok := part.(*syntax.DblQuoted); ok && len(quoted.Parts) > 0 {
		part = quoted.Parts[0]
	}
	expansion, ok := part.(*syntax.ParamExp)

	return ok && expansion.Param != nil && names.Has(expansion.Param.Value)
}
