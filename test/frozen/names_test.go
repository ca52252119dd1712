package frozen

import (
	"flag"
	"go/scanner"
	"go/token"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/component-base/metrics/legacyregistry"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	preflightapp "github.com/trainjob/controller/cmd/preflight/app"
	controllerapp "github.com/trainjob/controller/cmd/trainjob-controller/app"
	historyapp "github.com/trainjob/controller/cmd/trainjob-history/app"
	"github.com/trainjob/controller/pkg/cli"
	"github.com/trainjob/controller/pkg/history"
	historymetrics "github.com/trainjob/controller/pkg/history/metrics"
	"github.com/trainjob/controller/pkg/preflight/report"
)

var addNames = flag.Bool("add-names", false, "add the names that are new to testdata/names.txt, without removing any")

const namesFile = "testdata/names.txt"

func TestFrozenNames(t *testing.T) {
	today := sets.New[string]()
	addFlags(today, controllerapp.NewCommand())
	addFlags(today, historyapp.NewCommand())
	addFlags(today, cli.NewCommand(genericiooptions.NewTestIOStreamsDiscard()))
	addPreflightFlags(today)
	for name, value := range map[string]any{
		"TrainJob":               trainer.TrainJob{},
		"TrainingRuntime":        trainer.TrainingRuntime{},
		"ClusterTrainingRuntime": trainer.ClusterTrainingRuntime{},
		"HistoryPage":            history.Page{},
		"HistoryRecord":          history.Record{},
		"PreflightReport":        report.Report{},
	} {
		addFields(today, name, reflect.TypeOf(value))
	}
	addReasons(t, today)
	addControllerMetrics(t, today)
	addHistoryMetrics(t, today)

	released := sets.New(strings.FieldsFunc(readFile(t, namesFile), func(r rune) bool { return r == '\n' })...)
	if *addNames {
		must(t, os.WriteFile(namesFile, []byte(strings.Join(sets.List(released.Union(today)), "\n")+"\n"), 0o644))
	}
	if released.Len() == 0 {
		t.Fatalf("%s is empty", namesFile)
	}

	for _, name := range sets.List(released.Difference(today)) {
		t.Errorf("%q was removed or renamed: restore it, or see \"Remove or rename a documented name\" in CONTRIBUTING.md", name)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()

	data, err := os.ReadFile(path)
	must(t, err)

	return string(data)
}

// addFlags adds a command, its flags and its subcommands.
func addFlags(names sets.Set[string], cmd *cobra.Command) {
	names.Insert("command " + cmd.CommandPath())
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		names.Insert("flag " + cmd.CommandPath() + " --" + f.Name)
		if f.Shorthand != "" {
			names.Insert("flag " + cmd.CommandPath() + " -" + f.Shorthand + " for --" + f.Name)
		}
	})

	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			addFlags(names, sub)
		}
	}
}

func addPreflightFlags(names sets.Set[string]) {
	for _, command := range []string{"run", "install"} {
		var help strings.Builder
		preflightapp.Main([]string{command, "--help"}, nil, &help, io.Discard)
		for _, match := range regexp.MustCompile(`(?m)^ +(?:-\w, )?(--[\w-]+)`).FindAllStringSubmatch(help.String(), -1) {
			names.Insert("flag preflight " + command + " " + match[1])
		}
	}
}

// addFields adds the JSON paths below a type. It omits the fields of other modules' types, and of a TrainJob in another type.
func addFields(names sets.Set[string], path string, typ reflect.Type) {
	switch typ.Kind() {
	case reflect.Pointer:
		addFields(names, path, typ.Elem())
	case reflect.Slice, reflect.Map:
		addFields(names, path+"[]", typ.Elem())
	case reflect.Struct:
		isEmbeddedJob := typ == reflect.TypeFor[trainer.TrainJob]() && path != "TrainJob"
		if isEmbeddedJob || !strings.HasPrefix(typ.PkgPath(), "github.com/trainjob/") {
			return
		}
		for field := range typ.Fields() {
			switch name, _, _ := strings.Cut(field.Tag.Get("json"), ","); {
			case name == "" && field.Anonymous:
				addFields(names, path, field.Type)
			case name != "" && name != "-":
				names.Insert("field " + path + "." + name)
				addFields(names, path+"."+name, field.Type)
			}
		}
	}
}

// addReasons adds the string constants of the API, which include its states, reasons and labels. It also adds the other
// documented reasons that the code spells out. The rest come from Kubernetes or JobSet.
func addReasons(t *testing.T, names sets.Set[string]) {
	for value := range stringLiterals(t, "../../apis", true) {
		names.Insert("constant " + value)
	}

	literals := stringLiterals(t, "../../apis", false).Union(stringLiterals(t, "../../pkg", false)).Union(stringLiterals(t, "../../cmd", false))
	page := readFile(t, "../../docs/troubleshooting/status-reasons.md")
	for _, match := range regexp.MustCompile("`([A-Z][A-Za-z]+)`").FindAllStringSubmatch(page, -1) {
		if literals.Has(match[1]) {
			names.Insert("reason " + match[1])
		}
	}
}

// stringLiterals returns the strings in the Go files below a directory, except for tests. If onlyAssigned is true, it
// returns only those that follow an equals sign, as in the declaration of a constant.
func stringLiterals(t *testing.T, dir string, onlyAssigned bool) sets.Set[string] {
	literals := sets.New[string]()
	must(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}

		source := readFile(t, path)
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(path, -1, len(source)), []byte(source), nil, 0)
		for previous := token.ILLEGAL; previous != token.EOF; {
			_, current, text := s.Scan()
			isWanted := !onlyAssigned || previous == token.ASSIGN
			if value, _ := strconv.Unquote(text); current == token.STRING && isWanted && value != "" {
				literals.Insert(value)
			}
			previous = current
		}

		return nil
	}))

	return literals
}

// addControllerMetrics reads the reference page. A test of pkg/metrics keeps it equal to the exported metrics.
func addControllerMetrics(t *testing.T, names sets.Set[string]) {
	row := regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (counter|gauge|histogram) \\|([^|]*)\\|")
	for _, match := range row.FindAllStringSubmatch(readFile(t, "../../docs/reference/metrics.md"), -1) {
		names.Insert("metric " + match[1] + " " + match[2])
		for _, label := range regexp.MustCompile(`\w+`).FindAllString(match[3], -1) {
			names.Insert("metric " + match[1] + " label " + label)
		}
	}
}

func addHistoryMetrics(t *testing.T, names sets.Set[string]) {
	// A metric with labels is exported only after its first use.
	historymetrics.WriteDuration.WithLabelValues("a").Observe(1)
	historymetrics.Dropped.WithLabelValues("a", "b").Inc()
	historymetrics.InformerErrors.WithLabelValues("a").Inc()
	historymetrics.StoredBytes.WithLabelValues("a").Set(1)
	historymetrics.Purged.WithLabelValues("a").Inc()

	families, err := legacyregistry.DefaultGatherer.Gather()
	must(t, err)
	for _, family := range families {
		if !strings.HasPrefix(family.GetName(), "trainjob_history_") {
			continue
		}
		names.Insert("metric " + family.GetName() + " " + strings.ToLower(family.GetType().String()))
		for _, label := range family.GetMetric()[0].GetLabel() {
			names.Insert("metric " + family.GetName() + " label " + label.GetName())
		}
	}
}
