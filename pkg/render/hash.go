package render

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// PatchesHash returns the hash of spec.runtimePatches that is stored on the JobSet. As long as the
// hash is unchanged, suspending and resuming do not modify the pod templates. The hash is computed
// from the patches rather than the rendered JobSet, so it is not affected by controller upgrades.
//
// The hash ignores `time` and empty entries, and depends on the order of the entries.
func PatchesHash(patches []trainer.RuntimePatch) string {
	effective := make([]trainer.RuntimePatch, 0, len(patches))
	for _, patch := range patches {
		if !isEmptyPatch(&patch) {
			patch.Time = nil
			effective = append(effective, patch)
		}
	}

	// Marshaling these types cannot fail, and is deterministic because map keys are sorted.
	data, _ := json.Marshal(effective)
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}
