# Caps the deadline and the TTL that a TrainJob sets itself. See docs/admin/security.md.
# A TrainJob that sets neither gets the values of its runtime, so also set them in each runtime's runPolicy.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: trainjob-limits
spec:
  matchConstraints:
    resourceRules:
    # Both fields are immutable. A rule for UPDATE would keep Kueue from suspending an existing TrainJob.
    - {apiGroups: [trainer.kubeflow.org], apiVersions: ["*"], operations: [CREATE], resources: [trainjobs]}
  validations:
  - expression: object.spec.?activeDeadlineSeconds.orValue(0) <= 1209600
    messageExpression: >-
      'spec.activeDeadlineSeconds is ' + string(object.spec.activeDeadlineSeconds) + ': use at most 1209600 (14 days)'
  - expression: object.spec.?ttlSecondsAfterFinished.orValue(0) <= 2592000
    messageExpression: >-
      'spec.ttlSecondsAfterFinished is ' + string(object.spec.ttlSecondsAfterFinished) + ': use at most 2592000 (30 days)'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: trainjob-limits
spec:
  policyName: trainjob-limits
  validationActions: [Deny]
