//go:build linux

package main

import (
	"archive/zip"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing/fstest"
)

// pip takes over 20 seconds to install these wheels, mostly to compile their modules.
const (
	wheels             = 4
	modulesPerWheel    = 400
	functionsPerModule = 250
	sweepRuns          = 4
)

// edits is the number of runs with and without requirements. The start of one pod varies by more than their difference.
const edits = 7

// packagesSample is the result of one requirements file. The times are those until the script's first line, in seconds.
type packagesSample struct {
	Plugin string
	// First is for a run that installs the requirements.
	First float64
	// With and Without are the medians for a run after an edit, in a new directory.
	With    float64
	Without float64
	// Installations counts those of a sweep whose requirements are new.
	Installations int
}

// measurePackages returns a sample for each plugin and run. The pods see shared at /shared.
func (b *benchmark) measurePackages(ctx context.Context, dir, shared string) ([]packagesSample, error) {
	if err := errors.Join(os.MkdirAll(dir, 0o755), generateWheels(filepath.Join(shared, "wheels"))); err != nil {
		return nil, err
	}

	var samples []packagesSample
	for _, plugin := range slices.Repeat(b.plugins, b.runs) {
		name, binary, _ := strings.Cut(plugin, "=")
		p := &packagesProject{benchmark: b, plugin: binary, dir: dir, claim: filepath.Join(shared, "results")}
		s, err := p.measure(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}

		s.Plugin = name
		log.Printf("%+v", s)
		samples = append(samples, s)
	}

	return samples, nil
}

// packagesProject is a directory with a script and a requirements file.
type packagesProject struct {
	*benchmark
	plugin string
	dir    string
	claim  string
	// line is what the script prints.
	line string
}

func (p *packagesProject) measure(ctx context.Context) (s packagesSample, _ error) {
	const requirements = "--requirements=requirements.txt"

	timeEdit := func(flags ...string) (float64, error) {
		if err := p.edit(); err != nil {
			return 0, err
		}
		return p.run(ctx, flags...)
	}

	err := p.renewRequirements()
	if err == nil {
		s.First, err = timeEdit(requirements)
	}
	var with, without [edits]float64
	for i := range edits {
		if err == nil {
			without[i], err = timeEdit()
		}
		if err == nil {
			with[i], err = timeEdit(requirements)
		}
	}
	if err := errors.Join(err, p.renewRequirements()); err != nil {
		return s, err
	}

	slices.Sort(with[:])
	slices.Sort(without[:])
	log.Printf("with --requirements: %.2f, without: %.2f", with, without)
	s.With, s.Without = with[edits/2], without[edits/2]

	sweep := "sweep-" + rand.Text()
	errs := make([]error, sweepRuns)
	var runs sync.WaitGroup
	for i := range sweepRuns {
		runs.Go(func() { _, errs[i] = p.run(ctx, requirements, fmt.Sprintf("--workdir=results:%s/%d", sweep, i)) })
	}
	runs.Wait()

	s.Installations, err = countInstallations(filepath.Join(p.claim, sweep))

	return s, errors.Join(append(errs, err)...)
}

func (p *packagesProject) edit() error {
	p.line = rand.Text()

	return os.WriteFile(filepath.Join(p.dir, "train.py"), fmt.Appendf(nil, "print(%q)\n", p.line), 0o644)
}

// renewRequirements writes a file that has not been installed yet.
func (p *packagesProject) renewRequirements() error {
	text := fmt.Sprintf("# %s\n--no-index\n--find-links /shared/wheels\n", rand.Text())
	for i := range wheels {
		text += fmt.Sprintf("library%d\n", i)
	}

	return os.WriteFile(filepath.Join(p.dir, "requirements.txt"), []byte(text), 0o644)
}

// run runs the script in two pods. Without torchrun, the start of PyTorch does not hide the difference.
func (p *packagesProject) run(ctx context.Context, flags ...string) (seconds float64, _ error) {
	args := slices.Concat([]string{"run", "--dir", p.dir, "--workdir=results", "--nodes=2"}, flags, []string{"--", "python", "train.py"})

	return p.timeUntil(ctx, p.line, p.plugin, args...)
}

// countInstallations reads the logs of the working directories in dir.
func countInstallations(dir string) (count int, _ error) {
	logs, err := filepath.Glob(filepath.Join(dir, "*", "trainjob-logs", "*", "*.log"))
	for _, file := range logs {
		text, readErr := os.ReadFile(file)
		err = errors.Join(err, readErr)
		count += bytes.Count(text, []byte("Successfully installed"))
	}

	return count, err
}

func generateWheels(dir string) error {
	var source []byte
	for i := range functionsPerModule {
		source = fmt.Appendf(source, "def layer%d(x, weights):\n    return [w * x + %[1]d for w in weights if w > 0]\n", i)
	}

	errs := []error{os.MkdirAll(dir, 0o755)}
	for i := range wheels {
		name := fmt.Sprint("library", i)
		files := fstest.MapFS{
			name + "-1.dist-info/METADATA": {Data: fmt.Appendf(nil, "Metadata-Version: 2.1\nName: %s\nVersion: 1\n", name)},
			name + "-1.dist-info/WHEEL":    {Data: []byte("Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")},
			name + "-1.dist-info/RECORD":   {},
		}
		for module := range modulesPerWheel {
			files[fmt.Sprintf("%s/module%d.py", name, module)] = &fstest.MapFile{Data: source}
		}

		var wheel bytes.Buffer
		archive := zip.NewWriter(&wheel)
		errs = append(errs, archive.AddFS(files), archive.Close())
		errs = append(errs, os.WriteFile(filepath.Join(dir, name+"-1-py3-none-any.whl"), wheel.Bytes(), 0o644))
	}

	return errors.Join(errs...)
}
