package validation

import "testing"

// sizeWarningRules returns the rules for the sizes in a TrainJob.
func sizeWarningRules() []ruleCase {
	const result = "the pods fail, or run out of memory"
	perNode := func(size string) Review {
		return ValidateCreate(makeTrainJob(`spec: {trainer: {resourcesPerNode: {limits: {memory: `+size+`}}}}`), torch())
	}
	patched := func(size string) Review {
		return ValidateCreate(makeTrainJob(podPatchYAML("node", `{containers: [{name: node, resources: {requests: {memory: `+size+`}}}]}`)), torch())
	}
	inherited := torch(withLimits("memory", "16"))

	return []ruleCase{
		{"memory and ephemeral storage are at least 1Mi", noCRDCheck, result, perNode("512Mi"), perNode("512m")},
		{"a patch's sizes are at least 1Mi", noCRDCheck, result, patched("16Gi"), patched("16")},
		{
			"the sizes that come from the runtime are at least 1Mi", noCRDCheck, result,
			ValidateCreate(makeTrainJob(`spec: {trainer: {resourcesPerNode: {limits: {memory: 16Gi}}}}`), inherited),
			ValidateCreate(makeTrainJob(), inherited),
		},
	}
}

func TestLikelyUnit(t *testing.T) {
	review := func(resources string) Review {
		return ValidateCreate(makeTrainJob(`spec: {trainer: {resourcesPerNode: {requests: {`+resources+`}}}}`), torch())
	}

	for resources, want := range map[string]string{
		"memory: 512m":           "512Mi",
		"memory: 2000m":          "2Gi",
		"memory: 16":             "16Gi",
		"memory: 4096":           "4096Mi",
		"memory: 512Ki":          "512Mi",
		"memory: 512k":           "512Mi",
		"memory: 1M":             "1000Mi",
		"memory: 1n":             "1Mi",
		"ephemeral-storage: 100": "100Gi",
	} {
		t.Run(resources, func(t *testing.T) { expectWarning(t, review(resources), "you probably mean "+want) })
	}
	for _, resources := range []string{"memory: 0", "memory: 1Mi", "cpu: 500m"} {
		expectValid(t, resources, review(resources))
	}
}
