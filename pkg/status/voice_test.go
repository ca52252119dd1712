package status

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// speaking are the packages whose texts get into statuses and events.
var speaking = []string{".", "../trainjob", "../controller/snapshot", "../controller/jobset", "../controller/lifecycle", "../controller/preflight"}

// forOthers are calls whose texts go into logs and errors, which no user of a job reads as
// they stand.
var forOthers = []string{"Errorf", "New", "Info", "Error", "MustCompile"}

// voice collects the texts of several words in source files.
type voice struct {
	constants map[string]string
	texts     map[string]token.Position
	files     *token.FileSet
}

func (v *voice) Visit(node ast.Node) ast.Visitor {
	switch n := node.(type) {
	case *ast.ImportSpec:
		return nil
	case *ast.CallExpr:
		if called, ok := n.Fun.(*ast.SelectorExpr); ok && slices.Contains(forOthers, called.Sel.Name) {
			return nil
		}
	case *ast.BinaryExpr, *ast.BasicLit:
		if text, ok := v.text(n.(ast.Expr)); ok {
			if len(strings.Fields(text)) >= 3 && !strings.Contains(text, "\n") {
				v.texts[text] = v.files.Position(n.Pos())
			}
			return nil
		}
	}
	return v
}

// text is a constant, or a sum with one in it, whose other parts are %s.
func (v *voice) text(e ast.Expr) (string, bool) {
	switch x := e.(type) {
	case *ast.BasicLit:
		text, err := strconv.Unquote(x.Value)
		return text, err == nil && x.Kind == token.STRING
	case *ast.Ident:
		text, ok := v.constants[x.Name]
		return text, ok
	case *ast.BinaryExpr:
		left, known := v.text(x.X)
		right, knownToo := v.text(x.Y)
		if x.Op != token.ADD || !known && !knownToo {
			return "", false
		}
		if !known {
			left = "%s"
		}
		if !knownToo {
			right = "%s"
		}
		return left + right, true
	}
	return "", false
}

// read takes the texts of a file; those of its constants count where they are used, too.
func (v *voice) read(t *testing.T, name string, source any) {
	t.Helper()
	file, err := parser.ParseFile(v.files, name, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(file, func(node ast.Node) bool {
		if spec, ok := node.(*ast.ValueSpec); ok {
			for i, value := range spec.Values {
				if text, ok := v.text(value); ok && len(spec.Names) == len(spec.Values) {
					v.constants[spec.Names[i].Name] = text
				}
			}
		}
		return true
	})
	ast.Walk(v, file)
}

func newVoice() *voice {
	return &voice{constants: map[string]string{}, texts: map[string]token.Position{}, files: token.NewFileSet()}
}

var (
	// beginning of a text: small, but for the name of a kind.
	beginning = regexp.MustCompile(`^([^A-Z]|ConfigMap |JobSet |Service |Pending )`)
	// trouble is what a text speaks of that has to say what helps.
	trouble = regexp.MustCompile(`\b(cannot|refused|not|no|gone|held up|leaves out)\b`)
	// remedy is something to do, or that it will pass by itself. It may be a value of its own.
	remedy = regexp.MustCompile(`; %s$|[:;,] ((or )?(choose|correct|create|delete|free|give|label|list|remove|see|set|suspend|turn|take)\b|(the job|it) (then )?(goes on|starts again|runs|is asked again|is tried again)\b)`)
)

// longest is how many bytes a text may have without its values: an event has room for 1024,
// and what others say takes up to 800 of them.
const longest = 270

// fault is what is wrong with a text; "" if nothing is.
func fault(text string) string {
	switch {
	case !beginning.MatchString(text):
		return "it begins with a capital"
	case strings.HasSuffix(text, ".") || strings.Contains(text, ". "):
		return "it has full stops: join its parts with colons and semicolons"
	case len(text) > longest:
		return "it is too long"
	case trouble.MatchString(text) && !remedy.MatchString(text):
		return "it does not say what helps"
	}
	return ""
}

// parts are texts that speak of trouble and leave it to the text around them to say what helps.
var parts = map[string]bool{
	"there has been no answer of the API server to what the job needs": true, // within that of TransientErrors.Cause
	"no report, exit code %d (%s) %s":                                  true, // what the container wrote
}

func TestStatusesAndEventsSpeakWithOneVoice(t *testing.T) {
	v := newVoice()
	for _, folder := range speaking {
		files, err := filepath.Glob(filepath.Join(folder, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			if !strings.HasSuffix(file, "_test.go") {
				v.read(t, file, nil)
			}
		}
	}
	if len(v.texts) < 50 {
		t.Errorf("only %d texts were found: this test looks past them", len(v.texts))
	}
	for text, at := range v.texts {
		if what := fault(text); what != "" && !parts[text] {
			t.Errorf("%s: %q: %s", at, text, what)
		}
	}
	for text := range parts {
		if _, found := v.texts[text]; !found {
			t.Errorf("no text is %q any more: take it out of this test", text)
		}
	}
}

func TestATextWithAnotherVoiceIsFound(t *testing.T) {
	for code, want := range map[string]string{
		`f("the image of %s cannot be pulled: %s; create the job again", a, b)`: "",
		`f("the image cannot be pulled: " + why)`:                               "it does not say what helps",
		`f("the image cannot be pulled: " + why + help)`:                        "",
		`f("The image is there")`:                                               "it begins with a capital",
		`f("the image is there. the job runs")`:                                 "it has full stops: join its parts with colons and semicolons",
		`f("the job runs` + strings.Repeat(" on", 100) + `")`:                   "it is too long",
		`fmt.Errorf("The image cannot be pulled")`:                              "",
		`logger.Info("The image cannot be pulled")`:                             "",
	} {
		v := newVoice()
		v.read(t, "x.go", "package x\nconst help = \"; create the job again\"\nfunc g() { "+code+" }")
		got := ""
		for text := range v.texts {
			if what := fault(text); what != "" {
				got = what
			}
		}
		if got != want {
			t.Errorf("%s: %q, want %q", code, got, want)
		}
	}
}
