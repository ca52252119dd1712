package app

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode"

	"github.com/google/go-cmp/cmp"
)

// logCalls lists the structured logging methods, with the number of arguments before the key/value pairs and
// the index of the message argument (-1 if there is none).
var logCalls = map[string]struct{ fixedArgs, messageIndex int }{
	"Info": {1, 0}, "Error": {2, 1}, "WithValues": {0, -1}, "InfoS": {1, 0}, "ErrorS": {2, 1},
}

// logChecker checks the log calls in source files and collects their keys.
type logChecker struct {
	files    *token.FileSet
	keys     map[string]bool
	problems []string
	calls    int
}

func (r *logChecker) errorf(node ast.Node, format string, args ...any) {
	r.problems = append(r.problems, fmt.Sprintf("%s: %s", r.files.Position(node.Pos()), fmt.Sprintf(format, args...)))
}

func (r *logChecker) Visit(node ast.Node) ast.Visitor {
	switch n := node.(type) {
	case *ast.CallExpr:
		r.checkCall(n)
	case *ast.AssignStmt:
		// Log calls are detected by variable name, so every logger must be named logger.
		for i, value := range n.Rhs {
			if call, ok := value.(*ast.CallExpr); ok && i < len(n.Lhs) && returnsLogger(call) && !isIdent(n.Lhs[i], "logger") {
				r.errorf(n, "logger variable must be named logger")
			}
		}
	case *ast.Field:
		if selector, ok := n.Type.(*ast.SelectorExpr); ok && isIdent(selector.X, "klog") && selector.Sel.Name == "Logger" {
			for _, name := range n.Names {
				if name.Name != "logger" {
					r.errorf(n, "logger must be named logger, not %s", name)
				}
			}
		}
	}
	return r
}

func isIdent(e ast.Expr, name string) bool {
	ident, ok := e.(*ast.Ident)
	return ok && ident.Name == name
}

// returnsLogger reports whether a call returns a logger.
func returnsLogger(call *ast.CallExpr) bool {
	selector, ok := call.Fun.(*ast.SelectorExpr)
	return ok && isLoggerExpr(call) && slices.Contains([]string{"FromContext", "Background", "TODO", "WithValues", "WithName", "V"}, selector.Sel.Name)
}

// isLoggerExpr reports whether an expression is a selector or call chain that starts with logger or klog.
func isLoggerExpr(e ast.Expr) bool {
	for {
		switch x := e.(type) {
		case *ast.CallExpr:
			e = x.Fun
		case *ast.SelectorExpr:
			e = x.X
		default:
			return isIdent(e, "logger") || isIdent(e, "klog")
		}
	}
}

func (r *logChecker) checkCall(call *ast.CallExpr) {
	selector, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || !isLoggerExpr(call) {
		return
	}
	signature, known := logCalls[selector.Sel.Name]
	if !known {
		if regexp.MustCompile("^(Info|Warning|Error|Fatal|Exit)").MatchString(selector.Sel.Name) {
			r.errorf(call, "%s is unstructured: use Info or Error with key/value pairs", selector.Sel.Name)
		}
		return
	}
	r.calls++
	if signature.messageIndex >= 0 {
		r.checkMessage(call.Args[signature.messageIndex])
	}
	pairs := call.Args[signature.fixedArgs:]
	if len(pairs)%2 != 0 {
		r.errorf(call, "key has no value")
		return
	}
	for i := 0; i < len(pairs); i += 2 {
		if key, ok := stringLiteralValue(pairs[i]); ok {
			r.keys[key] = true
		} else if field, ok := pairs[i].(*ast.SelectorExpr); !ok || field.Sel.Name != "Object" {
			r.errorf(pairs[i], "key must be a string literal")
		}
	}
}

func (r *logChecker) checkMessage(arg ast.Expr) {
	message, ok := stringLiteralValue(arg)
	switch {
	case !ok:
		r.errorf(arg, "message must be a string literal: pass variable data as key/value pairs")
	case message == "" || !unicode.IsUpper([]rune(message)[0]) || strings.HasSuffix(message, ".") || strings.Contains(message, "%"):
		r.errorf(arg, "message %q must be capitalized, must not end with a period, and must not contain %%", message)
	}
}

func stringLiteralValue(e ast.Expr) (string, bool) {
	basic, ok := e.(*ast.BasicLit)
	if !ok || basic.Kind != token.STRING {
		return "", false
	}
	text, err := strconv.Unquote(basic.Value)
	return text, err == nil
}

// documentedKeys returns the log keys that docs/admin/monitoring.md lists.
func documentedKeys(t *testing.T) map[string]bool {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "admin", "monitoring.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## Logs\n")
	section, _, _ = strings.Cut(section, "\n## ")
	keys := map[string]bool{}
	for line := range strings.Lines(section) {
		if cells := strings.Split(line, "|"); len(cells) > 2 {
			for _, key := range regexp.MustCompile("`([A-Za-z]+)`").FindAllStringSubmatch(cells[1], -1) {
				keys[key[1]] = true
			}
		}
	}
	return keys
}

func TestLogKeyDocs(t *testing.T) {
	r := &logChecker{files: token.NewFileSet(), keys: map[string]bool{"trainJob": true}}
	for _, root := range []string{"pkg", "cmd"} {
		err := filepath.WalkDir(filepath.Join("..", "..", "..", root), func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(r.files, path, nil, parser.SkipObjectResolution)
			if err == nil {
				ast.Walk(r, file)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if r.calls < 20 {
		t.Errorf("found %d log calls, want at least 20", r.calls)
	}
	for _, problem := range r.problems {
		t.Error(problem)
	}
	if diff := cmp.Diff(slices.Sorted(maps.Keys(documentedKeys(t))), slices.Sorted(maps.Keys(r.keys))); diff != "" {
		t.Errorf("unexpected log keys (-documented +used):\n%s", diff)
	}
}
