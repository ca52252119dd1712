package report

import (
	"fmt"
	"regexp"
	"strings"
)

// PolicyForm is a part of a runtime that a policy is for.
type PolicyForm string

// The parts.
const (
	FormJob       PolicyForm = "job"
	FormJobSet    PolicyForm = "jobset"
	FormContainer PolicyForm = "container"
)

// PolicyForms in the order of a runtime, from the outside.
var PolicyForms = []PolicyForm{FormJobSet, FormJob, FormContainer}

// containerName is what Kubernetes allows for a container.
var containerName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

// PolicyYAML is the failure policy or restart rule that makes the exit codes of an init
// container of that name lead to their actions. The shipped runtimes hold the same.
func PolicyYAML(form PolicyForm, container string) (string, error) {
	if !containerName.MatchString(container) {
		return "", fmt.Errorf("container %q is no name of a container", container)
	}
	for _, known := range PolicyForms {
		if form == known {
			replace := strings.NewReplacer("CONTAINER", container,
				"RETRY", fmt.Sprint(ExitRetry), "RESCHEDULE", fmt.Sprint(ExitReschedule), "STOP", fmt.Sprint(ExitStop))
			return replace.Replace(policyTexts[form]), nil
		}
	}
	return "", fmt.Errorf("%q is not one of %v", form, PolicyForms)
}

// policyTexts hold words in capitals for the name and the codes. Message patterns are of the Job
// controller's message of a rule that has matched:
// Container preflight for pod NAMESPACE/NAME failed with exit code 30 matching FailJob rule at index 1.
var policyTexts = map[PolicyForm]string{
	FormJobSet: `# spec.template.spec of a runtime. The first rule that matches decides; a failure that
# none matches restarts the job, too.
failurePolicy:
  maxRestarts: 3
  restartStrategy: BlockingRecreate
  rules:
  # A drained node is nobody's fault.
  - name: disruption
    action: RestartJobSetAndIgnoreMaxRestarts
    onJobFailureReasons: [PodFailurePolicy]
    onJobFailureMessagePatterns: ['has condition DisruptionTarget']
  - name: preflightFatal
    action: FailJobSet
    onJobFailureReasons: [PodFailurePolicy]
    onJobFailureMessagePatterns: ['^Container CONTAINER for pod \S+ failed with exit code STOP ']
  - name: preflightRetry
    action: RestartJobSet
    onJobFailureReasons: [PodFailurePolicy]
    onJobFailureMessagePatterns: ['^Container CONTAINER for pod \S+ failed with exit code (RETRY|RESCHEDULE) ']
  # It crashed, or was killed.
  - name: preflightCrashed
    action: FailJobSet
    onJobFailureReasons: [PodFailurePolicy]
    onJobFailureMessagePatterns: ['^Container CONTAINER for pod ']
`,
	FormJob: `# spec of the Job template.
backoffLimit: 0
podReplacementPolicy: Failed
podFailurePolicy:
  rules:
  - action: FailJob
    onPodConditions:
    - {type: DisruptionTarget, status: "True"}
  - action: FailJob
    onExitCodes: {containerName: CONTAINER, operator: NotIn, values: [0]}
template:
  spec:
    restartPolicy: Never
`,
	FormContainer: `# The init container, from Kubernetes 1.35 on: another try in the same pod.
restartPolicy: Never
restartPolicyRules:
- action: Restart
  exitCodes: {operator: In, values: [RETRY]}
`,
}
