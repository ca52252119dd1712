// Package docscheck checks that what the documentation names is there. It has tests only.
package docscheck

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const root = "../../.."

// pages name tests, each at least so many.
var pages = map[string]int{"keps.md": 40, "reliability.md": 12, "security.md": 20, "end-to-end.md": 20}

// named is a test as these pages name it: `package.TestName`.
var named = regexp.MustCompile("`((?:pkg|cmd|test|hack)/[a-z0-9/]+)\\.(Test[A-Za-z0-9_]+)`")

// mention finds whatever looks like a test's name, so that one that is written otherwise
// does not go unchecked.
var mention = regexp.MustCompile(`\bTest[A-Z][A-Za-z0-9_]+`)

func TestEveryTestThatAPageNamesExists(t *testing.T) {
	for file, least := range pages {
		t.Run(file, func(t *testing.T) {
			page, err := os.ReadFile(filepath.Join(root, "docs", file))
			if err != nil {
				t.Fatal(err)
			}
			names := named.FindAllStringSubmatch(string(page), -1)
			if len(names) < least {
				t.Fatalf("the page names %d tests: is it written otherwise now?", len(names))
			}
			if got := len(mention.FindAllString(strings.ReplaceAll(string(page), "TestName", ""), -1)); got != len(names) {
				t.Errorf("%d names of tests are on the page, but only %d are written as `package.TestName`", got, len(names))
			}
			for _, name := range names {
				if folder, test := name[1], name[2]; !defined(t, folder, test) {
					t.Errorf("it names %s of package %s, which does not exist", test, folder)
				}
			}
		})
	}
}

// Who looks for something begins at the index.
func TestEveryPageIsInTheIndex(t *testing.T) {
	const name = "README.md"
	index, err := os.ReadFile(filepath.Join(root, "docs", name))
	if err != nil {
		t.Fatal(err)
	}
	pages, err := filepath.Glob(filepath.Join(root, "docs", "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range pages {
		if page := filepath.Base(file); page != name && !strings.Contains(string(index), "]("+page) {
			t.Errorf("docs/%s has no link to %s", name, page)
		}
	}
}

var (
	// link is a link to a file of this repository, with the heading it leads to, if any.
	link = regexp.MustCompile(`\]\(([^)#:]*)(?:#([^)]+))?\)`)
	code = regexp.MustCompile("`[^`\n]*`")
)

func TestEveryLinkLeadsSomewhere(t *testing.T) {
	pages, err := filepath.Glob(filepath.Join(root, "docs", "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"README.md", "CONTRIBUTING.md", "CHANGELOG.md", "SECURITY.md"} {
		pages = append(pages, filepath.Join(root, name))
	}
	for _, file := range pages {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range link.FindAllStringSubmatch(code.ReplaceAllString(string(text), ""), -1) {
			target := file
			if found[1] != "" {
				target = filepath.Join(filepath.Dir(file), found[1])
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s has a link to %s, which is not there", filepath.Base(file), found[1])
			} else if found[2] != "" && !headings(t, target)[found[2]] {
				t.Errorf("%s has a link to the heading #%s of %s, which is not there", filepath.Base(file), found[2], filepath.Base(target))
			}
		}
	}
}

// headings of a page, as links name them.
func headings(t *testing.T, file string) map[string]bool {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "#") {
			continue
		}
		name := strings.ToLower(strings.TrimSpace(strings.TrimLeft(line, "#")))
		all[strings.ReplaceAll(notInAnchors.ReplaceAllString(name, ""), " ", "-")] = true
	}
	return all
}

var notInAnchors = regexp.MustCompile(`[^\p{L}\p{N} _-]`)

// The page of scenarios has all of them.
func TestEveryScenarioIsOnItsPage(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs", "end-to-end.md"))
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(root, "test", "e2e", "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range scenario.FindAllStringSubmatch(string(source), -1) {
			if !strings.Contains(string(page), "`test/e2e."+found[1]+"`") {
				t.Errorf("%s is not on the page", found[1])
			}
		}
	}
}

var scenario = regexp.MustCompile(`(?m)^func (Test[A-Za-z0-9_]+)\(t \*testing\.T\)`)

// defined says whether a test file in a folder has a test of that name.
func defined(t *testing.T, folder, test string) bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, folder, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(source), "\nfunc "+test+"(t *testing.T)") {
			return true
		}
	}
	return false
}
