package main

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/harness"
)

// Metrics of the upload scenario.
const (
	uploadFirstLine  = "after an edit, until the script's first line"
	uploadSweep      = "a further run of a sweep, until its TrainJob exists"
	uploadSweepRatio = "further run / first line"
	uploadGrowth     = "first line per file / that of the smallest size"
)

// runOnRealNodes decodes the results of a scenario into samples, unless it is skipped. The nodes need
// their own Linux namespaces, so the command in the subdirectory upload does the work.
func (b *bench) runOnRealNodes(ctx context.Context, scenario string, samples any, args ...string) error {
	scripts := filepath.Join(harness.SourceDir(), "hack", "cluster")
	frameworks, err := exec.CommandContext(ctx, "sh", "-c", `"$0/check-prereqs.sh" >&2 && "$0/frameworks.sh"`, scripts).Output()
	if err != nil {
		b.logf("SKIPPED %s, which needs real nodes and a conda client: see make e2e (%v)", scenario, err)
		return nil
	}

	binary, err := harness.BuildBinary(ctx, "./test/performance/upload", false)
	if err != nil {
		return err
	}
	plugin, err := harness.BuildBinary(ctx, "./cmd/kubectl-trainjob", false)
	if err != nil {
		return err
	}

	out := filepath.Join(b.dir, scenario+".json")
	cmd := exec.CommandContext(ctx, binary, "-out", out, "-runs", strconv.Itoa(b.options.runs), "-plugin", currentName+"="+plugin)
	if b.options.pluginBefore != "" {
		cmd.Args = slices.Insert(cmd.Args, 1, "-plugin", previousName+"="+b.options.pluginBefore)
	}
	cmd.Args = append(cmd.Args, args...)
	cmd.Env = append(os.Environ(), testbed.FrameworksEnv+"="+strings.TrimSpace(string(frameworks)))
	cmd.Stderr = os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	if err := cmd.Run(); err != nil {
		return err
	}

	data, err := os.ReadFile(out)
	if err != nil {
		return err
	}

	return json.Unmarshal(data, samples)
}

// runUploadScenario times the run command with large projects.
func (b *bench) runUploadScenario(ctx context.Context) error {
	sizes := []string{"1"}
	for _, files := range b.options.upload {
		sizes = append(sizes, strconv.Itoa(files))
	}

	var samples []struct {
		Plugin           string
		Files            int
		FirstLine, Sweep float64
	}
	if err := b.runOnRealNodes(ctx, "upload", &samples, sizes...); err != nil || len(samples) == 0 {
		return err
	}

	for _, s := range samples {
		recorder := b.results.recorder("upload", s.Plugin, s.Files)
		recorder.add(uploadFirstLine, "s", s.FirstLine)
		recorder.add(uploadSweep, "s", s.Sweep)
		recorder.add(uploadSweepRatio, "×", s.Sweep/s.FirstLine)
	}

	smallest := b.options.upload[0]
	base, _ := b.results.find("upload", currentName, smallest, uploadFirstLine)
	for _, files := range b.options.upload[1:] {
		took, _ := b.results.find("upload", currentName, files, uploadFirstLine)
		b.results.recorder("upload", currentName, files).add(uploadGrowth, "×", took/float64(files)/(base/float64(smallest)))
	}

	return nil
}
