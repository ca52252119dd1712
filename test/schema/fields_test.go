package schema

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/trainjob/controller/test/util/golden"
)

// Templates, JSONPaths, documentation and external runtimes name these fields as text, so the
// compiler does not find their uses. If one is renamed or removed, search the repository for it.
func TestOwnFields(t *testing.T) {
	theirs := loadTrainerSchemas(t)
	ours := loadCRDSchemas(t, "trainjobs", "TrainJob")
	maps.Copy(ours, loadCRDSchemas(t, "trainingruntimes", "TrainingRuntime"))

	var list strings.Builder
	for _, path := range slices.Sorted(maps.Keys(ours)) {
		// The fields of pods and JobSets follow the versions of their libraries.
		isEmbedded := strings.HasPrefix(path, patchedPodPath) || strings.HasPrefix(path, "TrainingRuntime.spec.template")
		if _, isTrainers := theirs[path]; !isTrainers && !isEmbedded {
			list.WriteString(path + " " + ours[path]["type"] + "\n")
		}
	}
	golden.File(t, "testdata/own-fields.txt", list.String())
}
