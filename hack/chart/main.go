package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

func main() {
	artifacts := flag.String("artifacts", filepath.Join("..", "..", "artifacts"), "`folder` with the manifests and the chart")
	check := flag.Bool("check", false, "write nothing, and fail if what is there is out of date")
	out := flag.String("release", "", "write the chart's archive, install.yaml and runtimes.yaml into this `folder` instead")
	version := flag.String("version", "v0.0.0", "of the release")
	image := flag.String("image", "trainjob-controller", "`name` of the controller's image in install.yaml")
	epoch := flag.Int64("epoch", 0, "time of everything in the archive, in `seconds` since 1970")
	flag.Parse()
	var err error
	if *out != "" {
		err = release(*artifacts, *out, *image, *version, time.Unix(*epoch, 0).UTC())
	} else {
		err = run(*artifacts, *check)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "chart:", err)
		os.Exit(1)
	}
}

// run writes the generated templates, or compares them with those that are there.
func run(artifacts string, check bool) error {
	files, err := generate(artifacts)
	if err != nil {
		return err
	}
	folder := filepath.Join(artifacts, "chart", "templates", "generated")
	if check {
		return compare(folder, files)
	}
	if err := os.RemoveAll(folder); err != nil {
		return err
	}
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(folder, name), content, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// compare names every file that is not as it would be written.
func compare(folder string, files map[string][]byte) error {
	var stale []error
	for name, want := range files {
		got, err := os.ReadFile(filepath.Join(folder, name))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			stale = append(stale, fmt.Errorf("%s is missing", filepath.Join(folder, name)))
		case err != nil:
			return err
		case !bytes.Equal(got, want):
			stale = append(stale, fmt.Errorf("%s is out of date", filepath.Join(folder, name)))
		}
	}
	entries, err := os.ReadDir(folder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, entry := range entries {
		if files[entry.Name()] == nil {
			stale = append(stale, fmt.Errorf("%s is not generated any more", filepath.Join(folder, entry.Name())))
		}
	}
	if len(stale) > 0 {
		return fmt.Errorf("%w\nrun make generate-chart and commit the result", errors.Join(stale...))
	}
	return nil
}
