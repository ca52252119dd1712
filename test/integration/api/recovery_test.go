package api

import "testing"

func TestRunPolicyProgressDeadline(t *testing.T) {
	t.Parallel()
	for _, resource := range runtimeKinds {
		t.Run(kinds[resource], func(t *testing.T) {
			runtime := create(t, resource, baseRuntime, "metadata: {name: null, generateName: deadline-}", `spec: {runPolicy: {progressDeadlineSeconds: 30}}`)
			expectInvalid(t, dryRunPatch(t, resource, runtime.GetName(), `spec: {runPolicy: {progressDeadlineSeconds: 29}}`),
				"spec.runPolicy.progressDeadlineSeconds")
			patch(t, resource, runtime.GetName(), `spec: {runPolicy: {progressDeadlineSeconds: 900}}`)
		})
	}
}

func TestRunPolicyBackoffLimit(t *testing.T) {
	t.Parallel()
	for _, resource := range runtimeKinds {
		t.Run(kinds[resource], func(t *testing.T) {
			runtime := create(t, resource, baseRuntime, "metadata: {name: null, generateName: backoff-}", `spec: {runPolicy: {backoffLimit: 0}}`)
			expectInvalid(t, dryRunPatch(t, resource, runtime.GetName(), `spec: {runPolicy: {backoffLimit: -1}}`), "spec.runPolicy.backoffLimit")
			patch(t, resource, runtime.GetName(), `spec: {runPolicy: {backoffLimit: 50}}`)
		})
	}
}
