package model

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/trainjob/controller/test/harness"
)

// defect is a mistake that somebody might make in the controller.
type defect struct {
	// In a package below pkg, the one place that reads `right` is to read `wrong`.
	pkg, right, wrong string
	// found matches what the model has to say of it.
	found string
}

var defects = map[string]defect{
	"the status is written without a precondition": {
		"trainjob", `"resourceVersion": job.ResourceVersion, "uid": job.UID`, ``, "status of job|the end of job|has another manager|no JobSet of its own|before its deadline",
	},
	"the children of an earlier job of the name are taken over": {
		"trainjob", `owner.UID == job.UID`, `true`, "no JobSet of its own|is created for a job|is resumed though",
	},
	"a resumed job keeps its condition Suspended": {
		"trainjob", `t != state || !isCondition`, `t != state && isCondition`, "the conditions of states are",
	},
	"the jobs of another manager are run": {
		"trainjob", `by == "" || by == trainer.ManagedByTrainJobController`, `by != "nobody"`, "has another manager",
	},
	"the TTL counts from the creation": {
		"trainjob", `return c.LastTransitionTime.Time, true`, `return job.CreationTimestamp.Time, true`, "deleted before its time",
	},
	"no timer is set for a deadline": {
		"controller/lifecycle", "c.deadlineFrom, now)\n\tif verdict.Kind != lifetime.Expired {", "c.deadlineFrom, now)\n\tif verdict.Wait = 0; verdict.Kind != lifetime.Expired {", "beyond its deadline",
	},
	"the TTL deletes without a precondition": {
		"controller/lifecycle", `UID: &job.UID, ResourceVersion: &job.ResourceVersion`, ``, "deleted before its time|has another manager",
	},
	"a JobSet is resumed on the word of the cache": {
		"controller/jobset", `decide(current, observation{`, `decide(job, observation{`, "is resumed though",
	},
	"a JobSet is created for a job that is being deleted": {
		"controller/jobset", `trainjob.Suspended(job) || trainjob.BeingDeleted(job) || seen.snapshot == nil`, `trainjob.Suspended(job) || seen.snapshot == nil`, "is created for a job",
	},
	"a stranger's ConfigMap is adopted as the snapshot": {
		"controller/snapshot", `trainjob.OwnershipOf(job, seen.existing) == trainjob.Ours`, `trainjob.OwnershipOf(job, seen.existing) != trainjob.Older`, "which is nobody's",
	},
}

// plant returns the file that a defect is in, and its text with the defect.
func (d defect) plant(t *testing.T) (file, planted string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(harness.SourceDir(), "pkg", d.pkg, "*.go"))
	must(err)
	places := 0
	for _, name := range files {
		source, err := os.ReadFile(name)
		must(err)
		if n := strings.Count(string(source), d.right); n > 0 && !strings.HasSuffix(name, "_test.go") {
			file, planted, places = name, strings.Replace(string(source), d.right, d.wrong, 1), places+n
		}
	}
	if places != 1 {
		t.Fatalf("pkg/%s has %q in %d places, want one: write the defect for the code as it is now", d.pkg, d.right, places)
	}
	return file, planted
}

// build compiles these tests with the defect. The source tree stays as it is.
func (d defect) build(t *testing.T) (binary string) {
	t.Helper()
	file, planted := d.plant(t)
	dir := t.TempDir()
	copied, overlay, binary := filepath.Join(dir, "planted.go"), filepath.Join(dir, "overlay.json"), filepath.Join(dir, "model.test")
	must(os.WriteFile(copied, []byte(planted), 0o600))
	must(os.WriteFile(overlay, []byte(text(map[string]any{"Replace": map[string]string{file: copied}})), 0o600))
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlay, "-o", binary, ".")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return binary
}

func TestEveryDefectCanBePlanted(t *testing.T) {
	for name, d := range defects {
		t.Run(name, func(t *testing.T) { d.plant(t) })
	}
}

// A model that misses one of the defects for a minute is too weak.
func TestEveryPlantedDefectIsFound(t *testing.T) {
	if os.Getenv("TRAINJOB_CHAOS") != "long" {
		t.Skip("part of make chaos: it compiles the controllers ten times")
	}
	for name, d := range defects {
		t.Run(name, func(t *testing.T) {
			model := exec.CommandContext(t.Context(), d.build(t), "-test.run=^TestThePromisesHoldInEveryWorld$", "-test.timeout=1m")
			model.Env = append(os.Environ(), "TRAINJOB_CHAOS_SEED=1", "TRAINJOB_CHAOS_WORLDS=1000000")
			begun := time.Now()
			out, err := model.CombinedOutput()
			finding := regexp.MustCompile(`TRAINJOB_CHAOS_SEED=.*(` + d.found + `).*`).Find(out)
			if finding == nil {
				t.Fatalf("the model does not say %q: %v\n%.600s", d.found, err, out)
			}
			t.Logf("found after %v: %s", time.Since(begun).Round(10*time.Millisecond), finding)
			seed, _, _ := strings.Cut(string(finding), ":")
			wantReplayed(t, model.Path, seed, d)
		})
	}
}

// wantReplayed checks that the seed of a finding, alone in a new process, finds it again.
func wantReplayed(t *testing.T, binary, seed string, d defect) {
	t.Helper()
	const tries = 3 // see the package comment
	for try := range tries {
		model := exec.CommandContext(t.Context(), binary, "-test.run=^TestThePromisesHoldInEveryWorld$")
		model.Env = append(os.Environ(), seed, "TRAINJOB_CHAOS_WORLDS=1")
		if out, err := model.CombinedOutput(); err != nil && regexp.MustCompile(d.found).Match(out) {
			t.Logf("replayed at try %d", try+1)
			return
		}
	}
	t.Errorf("%s does not find it again in %d tries", seed, tries)
}
