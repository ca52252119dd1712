package main

import "context"

// Metrics of the packages scenario.
const (
	packagesFirst         = "a first run, until the script's first line"
	packagesWith          = "after an edit, until the script's first line"
	packagesWithout       = "the same without --requirements"
	packagesRatio         = "with --requirements / without"
	packagesInstallations = "installations for a sweep of four runs"
)

// runPackagesScenario times the run command with a requirements file, in two pods on real nodes.
func (b *bench) runPackagesScenario(ctx context.Context) error {
	var samples []struct {
		Plugin                              string
		First, With, Without, Installations float64
	}
	if err := b.runOnRealNodes(ctx, "packages", &samples, "-packages"); err != nil {
		return err
	}

	const pods = 2
	for _, s := range samples {
		recorder := b.results.recorder("packages", s.Plugin, pods)
		recorder.add(packagesFirst, "s", s.First)
		recorder.add(packagesWith, "s", s.With)
		recorder.add(packagesWithout, "s", s.Without)
		recorder.add(packagesRatio, "×", s.With/s.Without)
		recorder.add(packagesInstallations, "", s.Installations)
	}

	return nil
}
