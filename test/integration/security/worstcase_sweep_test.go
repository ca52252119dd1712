package security

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

const (
	// maxSharedPaths is the number of lists or maps with the same schema that share one stored object. The API server needs
	// about a second for each such object.
	maxSharedPaths = 16
	// groupsPerRestart is the number of groups of paths that are stored at a time.
	groupsPerRestart = 10
	// concurrentLargeReviews is the number of large requests that the webhook handles at a time.
	concurrentLargeReviews = 4
)

// TestWorstCases fills each list and map in the schemas of TrainJobs and runtimes, and sends the result through admission and
// snapshot decoding. Without TRAINJOB_LONG, it tests a sample.
func TestWorstCases(t *testing.T) {
	v, kinds := newVictims(t), newAttackedKinds(t)
	for _, name := range slices.Sorted(maps.Keys(kinds)) {
		kind := kinds[name]
		paths := kind.paths(t)
		if len(paths) == 0 || len(kind.webhooks) == 0 {
			continue
		}
		groups := kind.schema.group(paths, maxSharedPaths)
		t.Logf("%s: %d lists and maps in %d groups", name, len(paths), len(groups))
		t.Run("admission/"+name, func(t *testing.T) { attackWebhooks(t, v, kind, groups) })
		if kind.resource != runtimes {
			continue
		}

		for i, batch := range slices.Collect(slices.Chunk(groups, groupsPerRestart)) {
			t.Run(fmt.Sprintf("snapshot/%s/%d", name, i), func(t *testing.T) { attackSnapshots(t, v, kind, batch) })
		}
	}
}

// attackWebhooks sends reviews directly to the webhook port, so the API server's validation does not limit them. Each group
// of paths goes to each webhook. Each path also goes to the validating webhook alone, because its cost depends on the field.
func attackWebhooks(t *testing.T, v *victims, kind *attackedKind, groups [][]string) {
	namespace := env.CreateNamespace(t)
	env.NewRuntime(t, namespace, wordySpec())
	type attack struct {
		paths     []string
		webhooks  []string
		filling   filling
		oversized bool
	}
	var attacks []attack
	for _, group := range groups {
		attacks = append(attacks,
			attack{paths: group, webhooks: kind.webhooks},
			attack{paths: group, webhooks: kind.webhooks, filling: filling{empty: true}, oversized: true},
			// Each invalid entry can cause an error that quotes a long name. In a runtime, such a name is the only error.
			attack{paths: group, webhooks: kind.webhooks, filling: filling{empty: true, longNames: kind.resource == trainJobs}})
		if len(group) > 1 && kind.resource != clusterRuntimes { // The same code validates both kinds of runtimes.
			for alone := range slices.Chunk(group, 1) {
				attacks = append(attacks, attack{paths: alone, webhooks: kind.webhooks[len(kind.webhooks)-1:]})
			}
		}
	}
	send := func(client *victims, a attack) {
		var document []byte
		if a.oversized {
			document = toJSON(kind.schema.fill(kind.base, a.filling, a.paths...))
		} else {
			document = toJSON(kind.withinLimit(a.filling, a.paths...))
		}
		for _, url := range a.webhooks {
			got := client.review(t, url, kind.resource, namespace, document)
			// The mutating webhook applies its lower limit after it has decoded and defaulted the TrainJob.
			isUndecoded := strings.Contains(got, "RequestEntityTooLarge") && !strings.Contains(got, "metadata and spec have")
			if !strings.Contains(got, `"allowed":`) || !a.oversized && isUndecoded {
				t.Errorf("%+v: the object was not validated: %.300s", a, got)
			}
		}
	}
	for batch := range slices.Chunk(attacks, concurrentLargeReviews) {
		var requests sync.WaitGroup
		for i, a := range batch {
			requests.Go(func() { send(v.fromAddress(i), a) })
		}
		requests.Wait()
		if controller := v.processes[0]; controller.PeakMemory(t) > memoryLimit {
			v.expectUnharmed(t, fmt.Sprintf("%+v", batch))
			v.restart(t)
		}
	}
	v.expectUnharmed(t, fmt.Sprintf("after %d objects", len(attacks)))
}

// attackSnapshots writes two snapshots for each group of paths: JSON just within the size limit, and YAML just within the
// limit of the parser. Their TrainJobs have an invalid patch, because the API server needs seconds for a JobSet of this size.
func attackSnapshots(t *testing.T, v *victims, kind *attackedKind, groups [][]string) {
	namespace := newAttackerNamespace(t)
	invalidPatch := builders.Patches(trainer.RuntimePatch{Manager: "a.io/a", TrainingRuntimeSpec: &trainer.TrainingRuntimeSpecPatch{
		Template: &trainer.JobSetTemplatePatch{Spec: &trainer.JobSetSpecPatch{ReplicatedJobs: []trainer.ReplicatedJobPatch{{Name: "unknown"}}}},
	}})
	for i, paths := range groups {
		forgeSnapshot(t, namespace, fmt.Sprint("json-", i), string(toJSON(kind.withinLimit(filling{}, paths...))), invalidPatch)
		// A leading comment turns JSON into flow-style YAML.
		object := kind.schema.fill(kind.base, filling{empty: true, maxEntries: 30_000 / len(paths)}, paths...)
		forgeSnapshot(t, namespace, fmt.Sprint("yaml-", i), "#\n"+string(toJSON(object)), invalidPatch)
	}
	for i, paths := range groups {
		t.Logf("%s: %s, %s", paths[0],
			waitForResult(t, namespace, fmt.Sprint("json-", i)).Reason, waitForResult(t, namespace, fmt.Sprint("yaml-", i)).Reason)
	}
	v.expectUnharmedAcrossRestart(t)
}
