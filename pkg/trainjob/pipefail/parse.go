package pipefail

import (
	"errors"
	"io"
	"path"
	"runtime"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/trainjob/controller/pkg/util/shell"
)

const (
	// maxStackFrames and maxTreeDepth limit the nesting of a script. The parser and syntax.Walk are
	// recursive, and a process cannot recover from a stack overflow.
	maxStackFrames = 2000
	maxTreeDepth   = 500
)

var errTooComplex = errors.New("the script is too long or too deeply nested")

// unescape returns an argument as the kubelet passes it on, except for references such as $(NAME),
// which also parse as commands.
func unescape(arg string) string { return strings.ReplaceAll(arg, "$$", "$") }

// parse parses a bash script.
func parse(script string) (*syntax.File, error) {
	if len(script) > shell.MaxArgumentBytes {
		return nil, errTooComplex
	}
	file, err := syntax.NewParser().Parse(shallowReader{Reader: strings.NewReader(script)}, "")
	if err != nil {
		return nil, err
	}

	// The parser reads a long chain such as a && b && c in a loop, but its tree is as deep as it is long.
	depth := 0
	syntax.Walk(file, func(node syntax.Node) bool {
		switch {
		case node == nil:
			depth--
		case depth == maxTreeDepth:
			err = errTooComplex
			return false
		default:
			depth++
		}
		return true
	})

	return file, err
}

// shallowReader fails once the parser, which reads a kilobyte at a time, has recursed too deeply.
type shallowReader struct{ io.Reader }

func (r shallowReader) Read(buffer []byte) (int, error) {
	if runtime.Callers(maxStackFrames, make([]uintptr, 1)) > 0 {
		return 0, errTooComplex
	}

	return r.Reader.Read(buffer)
}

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

// words returns the program and the arguments of a command without their quotes. It omits the parts
// that depend on an expansion.
func words(call *syntax.CallExpr) []string {
	texts := make([]string, len(call.Args))
	for i, word := range call.Args {
		texts[i] = literal(word.Parts)
	}

	return texts
}

func literal(parts []syntax.WordPart) string {
	var text strings.Builder
	for _, part := range parts {
		switch part := part.(type) {
		case *syntax.Lit:
			text.WriteString(part.Value)
		case *syntax.SglQuoted:
			text.WriteString(part.Value)
		case *syntax.DblQuoted:
			text.WriteString(literal(part.Parts))
		}
	}

	return text.String()
}

// program returns the base name of the program that a command runs, or "" for an assignment.
func program(call *syntax.CallExpr) string {
	if len(call.Args) == 0 {
		return ""
	}

	return path.Base(literal(call.Args[0].Parts))
}

// mentions reports whether a command runs one of the programs, or passes it to a wrapper such as env.
func mentions(call *syntax.CallExpr, programs ...string) bool {
	return slices.ContainsFunc(words(call), func(word string) bool { return slices.Contains(programs, path.Base(word)) })
}
