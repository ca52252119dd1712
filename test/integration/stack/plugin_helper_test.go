package stack

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// requireOfPods denies the namespace's new pods for which a CEL expression is false.
func (p *project) requireOfPods(t *testing.T, name, expression string) {
	t.Helper()

	dir := t.TempDir()
	plugin.WriteFile(t, dir, "policy.yaml", fmt.Sprintf(`
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: %[1]s-%[2]s}, spec: {
  matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]},
  validations: [{expression: %[3]q, message: needs %[2]s}]}}
---
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: {name: %[1]s-%[2]s}, spec: {
  policyName: %[1]s-%[2]s, validationActions: [Deny],
  matchResources: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}}}}}`, p.Namespace, name, expression))
	env.Kubectl(t, "apply", "-f", filepath.Join(dir, "policy.yaml"))

	harness.Eventually(t, harness.Timeout, func() string {
		if _, err := env.TryKubectl(t.Context(), "-n", p.Namespace, "run", "probe", "--image=a", "--dry-run=server"); err == nil {
			return "the policy is not in effect"
		}
		return ""
	})
}

func TestHelperPodUnderPolicies(t *testing.T) {
	t.Parallel()

	const department, credential = "example.com/department", "example.com/inject-credential"
	for name, tc := range map[string]struct {
		expression      string
		wantAnnotations bool
		wantClass       bool
		wantError       string
	}{
		"annotation": {expression: "has(object.metadata.annotations) && '" + department + "' in object.metadata.annotations", wantAnnotations: true},
		"class":      {expression: "has(object.spec.priorityClassName)", wantClass: true},
		"both": {
			expression:      "has(object.spec.priorityClassName) && has(object.metadata.annotations) && !has(object.spec.affinity)",
			wantAnnotations: true,
			wantClass:       true,
		},
		"own": {
			expression: "has(object.metadata.annotations) && '" + credential + "' in object.metadata.annotations",
			wantError:  "an administrator can exempt the pods with the label trainer.kubeflow.org/helper",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newProject(t)
			p.createClaim(t, "results", corev1.ReadWriteMany)
			env.Kubectl(t, "create", "priorityclass", p.Namespace, "--value=0")

			spec := builders.TorchSpec()
			template := &spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template
			template.Annotations = map[string]string{department: "research"}
			template.Spec.PriorityClassName = p.Namespace
			env.NewNamedRuntime(t, p.Namespace, "compliant", spec)

			plugin.WriteFile(t, p.dir, "job.yaml", fmt.Sprintf(`{apiVersion: trainer.kubeflow.org/v1alpha1, kind: TrainJob, spec: {suspend: true,
  runtimePatches: [{manager: example.com/a, trainingRuntimeSpec: {template: {spec: {replicatedJobs: [{name: node,
    template: {spec: {template: {metadata: {annotations: {%s: "true"}}}}}}]}}}}]}}`, credential))
			p.run(t, "-d --name=a --runtime=compliant --workdir=results -f "+filepath.Join(p.dir, "job.yaml")+" train.py").ExpectExit(0)
			env.WaitForState(t, p.Namespace, "a", trainer.TrainJobSuspended, "", harness.Timeout)
			p.requireOfPods(t, name, tc.expression)

			command := p.Start(t, "cp", "a:.", t.TempDir())
			if tc.wantError != "" {
				command.ExpectExit(1, tc.wantError)
				return
			}
			defer command.Interrupt()

			podName := command.WaitFor("Starting pod ").Find(`Starting pod (\S+)`)
			pod, err := env.Core.CoreV1().Pods(p.Namespace).Get(t.Context(), podName, metav1.GetOptions{})
			harness.Must(t, err)
			if metav1.HasAnnotation(pod.ObjectMeta, department) != tc.wantAnnotations || metav1.HasAnnotation(pod.ObjectMeta, credential) {
				t.Errorf("got the annotations %v, want the runtime's: %t", pod.Annotations, tc.wantAnnotations)
			}
			if warned := strings.Contains(command.Output(), "can preempt"); (pod.Spec.PriorityClassName != "") != tc.wantClass || warned != tc.wantClass {
				t.Errorf("got the priority class %q and the output %q, want one with a warning: %t",
					pod.Spec.PriorityClassName, command.Output(), tc.wantClass)
			}
		})
	}
}
