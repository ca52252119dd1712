// Package argocd tests the Argo CD health check in artifacts/argocd with the Lua interpreter that Argo CD uses.
package argocd

import (
	"os"
	"testing"

	lua "github.com/yuin/gopher-lua"
	"sigs.k8s.io/yaml"
)

const healthCheckKey = "resource.customizations.health.trainer.kubeflow.org_TrainJob"

// toLua converts a decoded JSON value that holds only strings, lists and objects.
func toLua(state *lua.LState, value any) lua.LValue {
	table := state.NewTable()
	switch value := value.(type) {
	case string:
		return lua.LString(value)
	case []any:
		for _, item := range value {
			table.Append(toLua(state, item))
		}
	case map[string]any:
		for key, item := range value {
			table.RawSetString(key, toLua(state, item))
		}
	}
	return table
}

func TestHealthCheck(t *testing.T) {
	data, err := os.ReadFile("../../../artifacts/argocd/health-check.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var configMap struct{ Data map[string]string }
	if err := yaml.Unmarshal(data, &configMap); err != nil {
		t.Fatal(err)
	}
	for job, want := range map[string]string{
		`{}`:                                     "Progressing: Waiting for the TrainJob's status",
		`status: {state: Pending, message: a}`:   "Progressing: a",
		`status: {state: Running}`:               "Progressing: ",
		`status: {state: Suspended, message: a}`: "Suspended: a",
		`status: {state: Complete, message: a}`:  "Healthy: a",
		`status: {state: Failed, message: a}`:    "Degraded: a",

		`status: {conditions: [{type: Complete, status: "True", message: a}]}`:                                  "Healthy: a",
		`status: {conditions: [{type: Failed, status: "True", message: a}, {type: Suspended, status: "True"}]}`: "Degraded: a",

		`status: {conditions: [{type: Suspended, status: "False"}]}`: "Progressing: Waiting for the TrainJob's status",
	} {
		t.Run(job, func(t *testing.T) {
			var object any
			if err := yaml.Unmarshal([]byte(job), &object); err != nil {
				t.Fatal(err)
			}
			// By default, Argo CD does not open all of the standard libraries, so rely only on the base library.
			state := lua.NewState(lua.Options{SkipOpenLibs: true})
			defer state.Close()
			lua.OpenBase(state)
			state.SetGlobal("obj", toLua(state, object))
			if err := state.DoString(configMap.Data[healthCheckKey]); err != nil {
				t.Fatal(err)
			}
			health := state.CheckTable(-1)
			if got := health.RawGetString("status").String() + ": " + health.RawGetString("message").String(); got != want {
				t.Errorf("got health %q, want %q", got, want)
			}
		})
	}
}
