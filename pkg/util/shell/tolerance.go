package shell

import (
	"path"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
	"mvdan.cc/sh/v3/syntax"
)

// utilities lists common programs that do not start training.
var utilities = []string{
	"[", "apt-get", "cat", "cd", "chmod", "command", "cp", "echo", "grep", "ln", "ls", "mkdir", "mv", "nvidia-smi", "pip", "pip3", "pkill",
	"rm", "test", "ulimit", "which",
}

// ToleratesFailure reports whether the inline script in a container's command line may continue on
// purpose after torchrun has failed: it tests the result, as with || true, or stops training early,
// as with timeout. It is true for a script that does not parse, and false if there is no script.
func ToleratesFailure(args []string) bool {
	_, index := findScript(args)
	if index == 0 {
		return false
	}
	file, err := parse(unescape(args[index]))
	if err != nil {
		return true
	}

	training := findTraining(file)

	// Behind a pipe, $? is the exit code of tee.
	isPiped := runsAny(file, func(statement *syntax.Stmt) bool { return pipedToTee(statement) != nil }, training)
	seesExitCode := !isPiped || contains(args, "pipefail") || contains(args, "PIPESTATUS")

	return (seesExitCode && readsExitCode(file)) || testsResult(file, training) || stopsEarly(file, training) || passesOnScript(training)
}

// findTraining returns the commands that may start torchrun. A tolerated failure of any other
// command, such as pip install x || true, says nothing about training.
func findTraining(file *syntax.File) sets.Set[*syntax.CallExpr] {
	// The result of a function can be tested anywhere.
	for _, function := range findOutermost(file, isFunction) {
		if slices.ContainsFunc(findAll[*syntax.CallExpr](function), namesTorchrun) {
			return sets.New(findAll[*syntax.CallExpr](file)...)
		}
	}

	named := sets.New[*syntax.CallExpr]()
	others := sets.New[*syntax.CallExpr]()
	for _, call := range findAll[*syntax.CallExpr](file) {
		switch {
		case slices.Contains(utilities, program(call)):
		case namesTorchrun(call):
			named.Insert(call)
		default:
			others.Insert(call)
		}
	}
	if named.Len() > 0 {
		return named
	}

	return others
}

func namesTorchrun(call *syntax.CallExpr) bool {
	return mentions(call, "torchrun", "torch.distributed.run", "torch.distributed.launch")
}

// runsAny reports whether any of the commands is in a matching statement.
func runsAny(file *syntax.File, matches func(*syntax.Stmt) bool, commands sets.Set[*syntax.CallExpr]) bool {
	return slices.ContainsFunc(findOutermost(file, matches), func(statement *syntax.Stmt) bool {
		return commands.HasAny(findAll[*syntax.CallExpr](statement)...)
	})
}

// testsResult reports whether one of the commands is in a condition, or precedes a || that does
// not fail the script.
func testsResult(file *syntax.File, commands sets.Set[*syntax.CallExpr]) bool {
	tested := sets.New[*syntax.Stmt]()
	for node := range syntax.Preorder(file) {
		switch node := node.(type) {
		case *syntax.IfClause:
			tested.Insert(node.Cond...)
		case *syntax.WhileClause:
			tested.Insert(node.Cond...)
		case *syntax.BinaryCmd:
			if node.Op == syntax.OrStmt && !failsScript(node.Y) {
				tested.Insert(node.X)
			}
		}
	}

	return runsAny(file, tested.Has, commands)
}

// failsScript reports whether a statement is an exit with a nonzero code, or a block that ends in one.
func failsScript(statement *syntax.Stmt) bool {
	if block, ok := statement.Cmd.(*syntax.Block); ok && len(block.Stmts) > 0 {
		statement = block.Stmts[len(block.Stmts)-1]
	}
	call, ok := statement.Cmd.(*syntax.CallExpr)

	return ok && program(call) == "exit" && len(call.Args) == 2 && words(call)[1] != "0"
}

// readsExitCode reports whether a script does more with an exit code than print it.
func readsExitCode(file *syntax.File) bool {
	reads := false
	syntax.Walk(file, func(node syntax.Node) bool {
		switch node := node.(type) {
		case *syntax.CallExpr:
			return program(node) != "echo" && program(node) != "printf"
		case *syntax.ParamExp:
			reads = reads || isExitCode(node)
		}
		return true
	})

	return reads
}

func isExitCode(expansion *syntax.ParamExp) bool {
	return expansion.Param != nil && (expansion.Param.Value == "?" || expansion.Param.Value == "PIPESTATUS")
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
		if first, _, _ := strings.Cut(literal(value.Parts), " "); path.Base(first) == "timeout" {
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

// passesOnScript reports whether one of the commands is another shell with an inline script, whose
// quoting only the first shell can resolve.
func passesOnScript(commands sets.Set[*syntax.CallExpr]) bool {
	for call := range commands {
		if _, index := findScript(words(call)); index > 0 || program(call) == "eval" {
			return true
		}
	}

	return false
}
