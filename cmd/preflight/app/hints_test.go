package app

import (
	"go/scanner"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// A TrainJob can patch the env of the preflight container, but not its args. Many hints need a GPU
// to appear, so this test reads them from the source.
func TestMessagesNameEnvironmentVariables(t *testing.T) {
	flags := pflag.NewFlagSet("run", pflag.ContinueOnError)
	new(options).addFlags(flags)
	known := map[string]bool{}
	flags.VisitAll(func(f *pflag.Flag) { known[envVar(f.Name)] = true })

	flagRE := regexp.MustCompile(`--[a-z%]`)
	variableRE := regexp.MustCompile(envPrefix + `[A-Z_]+`)
	variables := 0

	for _, text := range stringLiterals(t, "../../../pkg/preflight/*/*.go") {
		// A literal without a space is an argument for a tool, such as nvidia-smi.
		if strings.Contains(text, " ") && flagRE.MatchString(text) {
			t.Errorf("%s names a flag: name its environment variable instead", text)
		}
		for _, name := range variableRE.FindAllString(text, -1) {
			variables++
			if !known[name] {
				t.Errorf("%s names the unknown environment variable %s", text, name)
			}
		}
	}

	if variables == 0 {
		t.Error("found no message that names an environment variable")
	}
}

// stringLiterals returns the string literals of the Go files that match a pattern, except for tests.
func stringLiterals(t *testing.T, pattern string) (literals []string) {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	if err != nil {
		t.Fatal(err)
	}

	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		source, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}

		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(path, -1, len(source)), source, nil, 0)
		for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
			if kind == token.STRING {
				literals = append(literals, text)
			}
		}
	}

	return literals
}
