package deploy

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/trainjob/controller/test/util/harness"
)

// TestRevokePermissions runs the documented command for each without-* component.
func TestRevokePermissions(t *testing.T) {
	installCRDsAndRoles(t)
	defer func() { harness.Must(t, harness.ApplyRBAC(t.Context(), env.Cluster)) }()
	shell := env.NewShell(t)
	shell.Run(t, "kubectl create clusterrole profile --aggregation-rule=rbac.authorization.kubeflow.org/aggregate-to-kubeflow-edit=true")
	defer shell.Run(t, "kubectl delete clusterrole profile")

	// The values are arguments of kubectl auth can-i.
	permissions := map[string]string{
		"without-saved-logs":       "get pods --subresource=log --as=" + harness.ControllerUser,
		"without-public-runtimes":  "list clustertrainingruntimes -A --as=anyone",
		"without-kubernetes-roles": "list trainjobs --as=editor -n " + newUser(t, "editor", "edit").namespace,
		"without-kubeflow-roles":   "create trainjobs --as=owner -n " + newUser(t, "owner", "profile").namespace,
	}
	expectCanI := func(t *testing.T, permission, want string) {
		t.Helper()
		harness.Eventually(t, harness.Timeout, func() string {
			if out, _ := shell.Try(t, "kubectl auth can-i "+permission); strings.TrimSpace(out) != want {
				return fmt.Sprintf("kubectl auth can-i %s: got %q, want %q", permission, out, want)
			}
			return ""
		})
	}

	components, err := filepath.Glob(harness.ArtifactPath("deploy", "components", "without-*"))
	harness.Must(t, err)
	guide := readFile(t, filepath.Join(harness.SourceDir(), "docs", "reference", "installation.md"))
	for _, path := range components {
		component := filepath.Base(path)
		t.Run(component, func(t *testing.T) {
			command := regexp.MustCompile(`(?m)^\$ (kubectl delete .*) # ` + component + `$`).FindStringSubmatch(guide)
			if command == nil || permissions[component] == "" {
				t.Fatal("the component needs a command in reference/installation.md, and a permission in this test")
			}

			expectCanI(t, permissions[component], "yes")
			shell.Run(t, command[1])
			expectCanI(t, permissions[component], "no")
		})
	}
}
