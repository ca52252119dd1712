package project

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/trainjob/controller/pkg/cli/launch"
)

// The launcher's settings are one argument, whose size Linux limits.
const maxScripts = 100

const (
	// namePattern matches the name of a distribution or of a command.
	namePattern = `\w[\w.-]{0,99}`
	// functionPattern captures the module and the function of an entry point.
	functionPattern = `([\w.]{1,100}) *: *([\w.]{1,100})`
)

var (
	nameRegexp     = regexp.MustCompile(`^` + namePattern + `$`)
	functionRegexp = regexp.MustCompile(`^\s*` + functionPattern)
	// scriptRegexp captures a line such as "mylib-train = mylib.cli:main".
	scriptRegexp  = regexp.MustCompile(`(` + namePattern + `) *= *` + functionPattern)
	commentRegexp = regexp.MustCompile(`(?m)^\s*#.*`)

	// These capture the name and the console scripts in setup.cfg. A section ends at the next header.
	configNameRegexp    = regexp.MustCompile(`(?m)^\[metadata\].*\n(?:(?:[^\[\n].*)?\n)*?name *[=:] *(` + namePattern + `)\s*$`)
	configScriptsRegexp = regexp.MustCompile(`(?m)^console_scripts *[=:](.*(?:\n[ \t].*)*)`)

	// setupRegexp captures the rest of setup.py from the call of setup.
	setupRegexp = regexp.MustCompile(`(?ms)^[ \t]*(?:[\w.]+\.)?setup\((.*)`)
	// nestedCallRegexp matches an innermost call, which can have a name of its own, as in Extension(name="ops").
	nestedCallRegexp = regexp.MustCompile(`\([^()]*\)`)
	// nameArgumentRegexp captures a literal name, or the variable that holds it.
	nameArgumentRegexp = regexp.MustCompile(`\bname\s*=\s*(?:["'](` + namePattern + `)["']|(\w+))\s*[,)]`)
	setupScriptsRegexp = regexp.MustCompile(`\bconsole_scripts["']?\s*[:=]\s*\[([^\]]*)`)
)

// Read returns the project that the top of a directory declares, or nil. It reads only the files for
// which isUploaded returns true. With an error, it still returns what it has found.
func Read(dir fs.FS, isUploaded func(name string) bool) (*launch.Project, error) {
	p := &launch.Project{Scripts: map[string]string{}}
	var errs []error
	read := func(name string) string {
		if !isUploaded(name) {
			return ""
		}

		text, err := ReadText(dir, name)
		errs = append(errs, err)

		return text
	}

	errs = append(errs, addPyProject(p, read("pyproject.toml")))
	addSetupConfig(p, read("setup.cfg"))
	hasSetup := addSetupScript(p, read("setup.py"))

	if p.Name == "" && !hasSetup { // The files only configure tools, such as linters.
		return nil, errors.Join(errs...)
	}
	if p.Name == "" {
		errs = append(errs, errors.New(`the name of the project is unknown, because setup.py does not have it as in name="my-lib"`))
	}

	return p, errors.Join(errs...)
}

// ReadText returns a file without a byte order mark, and with line feeds.
func ReadText(dir fs.FS, name string) (string, error) {
	content, err := fs.ReadFile(dir, name)
	if err != nil {
		return "", err
	}

	decoded, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), content)

	return lineEndings.Replace(string(decoded)), err
}

var lineEndings = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// addPyProject reads the standard table, and that of Poetry before its version 2. See
// https://packaging.python.org/en/latest/specifications/pyproject-toml/.
func addPyProject(p *launch.Project, text string) error {
	type table struct {
		Name    string
		Scripts map[string]any // In Poetry, a script can be a table.
	}
	var file struct {
		Project table
		Tool    struct{ Poetry table }
	}
	if err := toml.Unmarshal([]byte(text), &file); err != nil {
		return fmt.Errorf("pyproject.toml is invalid (%w)", err)
	}

	for _, t := range []table{file.Project, file.Tool.Poetry} {
		if nameRegexp.MatchString(t.Name) {
			p.Name = cmp.Or(p.Name, t.Name)
		}

		for _, name := range slices.Sorted(maps.Keys(t.Scripts)) {
			value, _ := t.Scripts[name].(string)
			if function := functionRegexp.FindStringSubmatch(value); function != nil && nameRegexp.MatchString(name) {
				addScript(p, name, function[1], function[2])
			}
		}
	}

	return nil
}

func addSetupConfig(p *launch.Project, text string) {
	p.Name = cmp.Or(p.Name, capture(configNameRegexp, text))
	addScripts(p, capture(configScriptsRegexp, commentRegexp.ReplaceAllString(text, " ")))
}

// addSetupScript reports whether a text calls setup.
func addSetupScript(p *launch.Project, text string) bool {
	text = commentRegexp.ReplaceAllString(text, "")
	if !setupRegexp.MatchString(text) {
		return false
	}

	arguments := capture(setupRegexp, text)
	const maxDepth = 10
	for range maxDepth {
		arguments = nestedCallRegexp.ReplaceAllString(arguments, "<call>")
	}

	if name := nameArgumentRegexp.FindStringSubmatch(arguments); name != nil {
		assignment := regexp.MustCompile(`(?m)^[ \t]*` + name[2] + `(?: *: *str)? *= *["'](` + namePattern + `)["'] *(?:#.*)?$`)
		p.Name = cmp.Or(p.Name, name[1], capture(assignment, text))
	}
	addScripts(p, capture(setupScriptsRegexp, text))

	return true
}

func addScripts(p *launch.Project, list string) {
	for _, script := range scriptRegexp.FindAllStringSubmatch(list, maxScripts) {
		addScript(p, script[1], script[2], script[3])
	}
}

func addScript(p *launch.Project, name, module, function string) {
	if len(p.Scripts) < maxScripts {
		p.Scripts[name] = cmp.Or(p.Scripts[name], module+":"+function)
	}
}

// capture returns the first group of the first match, or "".
func capture(expression *regexp.Regexp, text string) string {
	if match := expression.FindStringSubmatch(text); match != nil {
		return match[1]
	}

	return ""
}
