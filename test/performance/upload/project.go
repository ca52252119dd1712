//go:build linux

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
)

// A project has 22 MiB after compression, and four times as much before, like a large training framework.
const (
	projectBytes      = 88 << 20
	filesPerDirectory = 10
)

// generateProject creates a git repository with train.py and other files, if it is to have more than one.
func generateProject(ctx context.Context, dir string, files int) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}

	random := rand.New(rand.NewPCG(1, uint64(files)))
	for i := range files - 1 {
		// Most files are small, and a few are large.
		size := int(projectBytes / float64(files) * random.ExpFloat64() * random.ExpFloat64())
		var text []byte
		for len(text) < size {
			text = fmt.Appendf(text, "    weights[%d] = load_tensor(%d, scale=%.6f)\n", random.IntN(100), random.IntN(1e9), random.Float64())
		}

		file := filepath.Join(dir, fmt.Sprintf("package%d/module%d/file%d.py", i%20, i/(20*filesPerDirectory), i))
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(file, text, 0o644); err != nil {
			return err
		}
	}

	git := exec.CommandContext(ctx, "sh", "-ec", `: > train.py; git init -q; git -c core.compression=0 add .
		git -c user.name=bench -c user.email=bench@example.com -c gc.auto=0 commit -qm Generate; sync -f .`)
	git.Dir = dir
	if out, err := git.CombinedOutput(); err != nil {
		return fmt.Errorf("failed to create a git repository: %w\n%s", err, out)
	}

	return nil
}
