package teeguard

import (
	"path"
	"slices"

	"mvdan.cc/sh/v3/syntax"

	"github.com/trainjob/controller/pkg/util/shell"
)

// findAll returns the nodes of one type in a tree, including its root.
func findAll[T syntax.Node](root syntax.Node) []T {
	var found []T
	for node := range syntax.Preorder(root) {
		if typed, ok := node.(T); ok {
			found = append(found, typed)
		}
	}

	return found
}

// findOutermost returns the matching statements that are not part of another one, so that a search in
// all of them takes linear time.
func findOutermost(file *syntax.File, matches func(*syntax.Stmt) bool) []*syntax.Stmt {
	var found []*syntax.Stmt
	syntax.Walk(file, func(node syntax.Node) bool {
		if statement, ok := node.(*syntax.Stmt); ok && matches(statement) {
			found = append(found, statement)
			return false
		}
		return true
	})

	return found
}

func isFunction(statement *syntax.Stmt) bool {
	_, ok := statement.Cmd.(*syntax.FuncDecl)
	return ok
}

// program returns the base name of the program that a command runs, or "" for an assignment.
func program(call *syntax.CallExpr) string {
	if len(call.Args) == 0 {
		return ""
	}

	return path.Base(shell.Literal(call.Args[0]))
}

// mentions reports whether a command runs one of the programs, or passes it to a wrapper such as env.
func mentions(call *syntax.CallExpr, programs ...string) bool {
	return slices.ContainsFunc(call.Args, func(word *syntax.Word) bool { return slices.Contains(programs, path.Base(shell.Literal(word))) })
}
