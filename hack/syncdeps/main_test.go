package main

import (
	"archive/zip"
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

func TestSharedDependencyVersions(t *testing.T) {
	read := func(dir string) *module {
		dir = filepath.Join("..", "..", dir)
		// Go's test cache notices only the files that the test process itself uses.
		_, err := os.Stat(filepath.Join(dir, "go.mod"))
		must(t, err)
		m, err := readModule(dir)
		must(t, err)
		if m.version(apimachinery) == "" {
			t.Fatalf("%s not found in %s/go.mod", apimachinery, dir)
		}
		return m
	}

	root := read(".")
	for _, dir := range sharingModules {
		m := read(dir)
		for _, library := range m.mismatches(root) {
			t.Errorf("%s is %s in go.mod and %s in %s/go.mod: run make sync-deps, which copies the versions of go.mod",
				library, root.version(library), m.version(library), dir)
		}
	}
}

func TestSyncModule(t *testing.T) {
	const (
		lib       = "example.com/lib"
		framework = "example.com/framework"
		kubectl   = "k8s.io/kubectl"
	)
	serveModules(t, map[string]string{
		lib + "@v1.1.0":           "",
		lib + "@v1.2.0":           "",
		lib + "@v1.3.0":           "",
		framework + "@v1.0.0":     "require " + lib + " v1.3.0",
		apimachinery + "@v0.37.1": "",
		apimachinery + "@v0.37.2": "",
		kubectl + "@v0.37.1":      "",
		kubectl + "@v0.37.2":      "",
		kubernetes + "@v1.37.1":   "require " + apimachinery + " v0.0.0\nrequire " + kubectl + " v0.0.0",
		kubernetes + "@v1.37.2":   "require " + apimachinery + " v0.0.0\nrequire " + kubectl + " v0.0.0",
	})
	root := &module{required: map[string]string{lib: "v1.2.0", apimachinery: "v0.37.2"}}

	type versions = map[string]string
	for name, tc := range map[string]struct{ before, want module }{
		"upgrades a library": {
			before: module{required: versions{lib: "v1.1.0"}},
			want:   module{required: versions{lib: "v1.2.0"}},
		},
		"downgrades a library": {
			before: module{required: versions{lib: "v1.3.0"}},
			want:   module{required: versions{lib: "v1.2.0"}},
		},
		"replaces a newer version that a dependency requires": {
			before: module{required: versions{lib: "v1.3.0", framework: "v1.0.0"}},
			want:   module{required: versions{lib: "v1.3.0", framework: "v1.0.0"}, replaced: versions{lib: "v1.2.0"}},
		},
		"updates a replace directive": {
			before: module{required: versions{lib: "v1.3.0", framework: "v1.0.0"}, replaced: versions{lib: "v1.1.0"}},
			want:   module{required: versions{lib: "v1.3.0", framework: "v1.0.0"}, replaced: versions{lib: "v1.2.0"}},
		},
		"upgrades Kubernetes with all of its staging modules": {
			before: module{
				required: versions{kubernetes: "v1.37.1", apimachinery: "v0.37.1"},
				replaced: versions{apimachinery: "v0.37.1", kubectl: "v0.37.1"},
			},
			want: module{
				required: versions{kubernetes: "v1.37.2", apimachinery: "v0.37.2"},
				replaced: versions{apimachinery: "v0.37.2", kubectl: "v0.37.2"},
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := writeModule(t, tc.before)
			must(t, syncModule(dir, root))
			got, err := readModule(dir)
			must(t, err)
			if !maps.Equal(got.required, tc.want.required) || !maps.Equal(got.replaced, tc.want.replaced) {
				t.Errorf("got %+v, want %+v", *got, tc.want)
			}
		})
	}
}

// writeModule creates a module that imports each library that m requires, and returns its directory.
func writeModule(t *testing.T, m module) string {
	goMod, source := "module example.com/nested\ngo 1.26.0\n", "package nested\n"
	for library, version := range m.required {
		goMod += fmt.Sprintf("require %s %s\n", library, version)
		source += fmt.Sprintf("import _ %q\n", library)
	}
	for library, version := range m.replaced {
		goMod += fmt.Sprintf("replace %s => %s %s\n", library, library, version)
	}

	dir := t.TempDir()
	must(t, os.CopyFS(dir, fstest.MapFS{"go.mod": {Data: []byte(goMod)}, "nested.go": {Data: []byte(source)}}))

	return dir
}

// serveModules makes the go command download from a directory. directives maps each PATH@VERSION in
// it to the directives of its go.mod file.
func serveModules(t *testing.T, directives map[string]string) {
	proxy := fstest.MapFS{}
	for name, text := range directives {
		path, version, _ := strings.Cut(name, "@")
		goMod := &fstest.MapFile{Data: fmt.Appendf(nil, "module %s\ngo 1.26.0\n%s\n", path, text)}

		var archive bytes.Buffer
		w := zip.NewWriter(&archive)
		files := fstest.MapFS{name + "/go.mod": goMod, name + "/doc.go": {Data: []byte("package doc\n")}}
		for file, content := range files {
			entry, err := w.Create(file)
			must(t, err)
			_, err = entry.Write(content.Data)
			must(t, err)
		}
		must(t, w.Close())

		prefix := path + "/@v/" + version
		proxy[prefix+".info"] = &fstest.MapFile{Data: fmt.Appendf(nil, `{"Version": %q}`, version)}
		proxy[prefix+".mod"] = goMod
		proxy[prefix+".zip"] = &fstest.MapFile{Data: archive.Bytes()}
	}

	dir := t.TempDir()
	must(t, os.CopyFS(dir, proxy))
	t.Setenv("GOPROXY", "file://"+filepath.ToSlash(dir))
	t.Setenv("GOSUMDB", "off")
	t.Setenv("GOMODCACHE", t.TempDir())
	t.Setenv("GOFLAGS", "-modcacherw") // Otherwise, the test cannot remove that cache.
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
