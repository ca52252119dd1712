# This policy warns about updates that the CRD accepts, but that do not have the effect that a user expects.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: trainjob-warnings
  labels:
    app.kubernetes.io/name: trainjob-controller
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
      - apiGroups: ["trainer.kubeflow.org"]
        apiVersions: ["v1alpha1"]
        operations: ["UPDATE"]
        resources: ["trainjobs"]
        scope: Namespaced
  validations:
    # The CRD accepts the removal of a TTL, because Kueue drops the field, but the TTL still applies. If the webhook runs, it
    # restores the field first, and returns its own warning. See docs/reference/deadlines.md.
    # Until the controller has recorded the TTL in the status, removing the field does remove the TTL.
    - expression: >-
        !oldObject.?spec.ttlSecondsAfterFinished.hasValue() || object.?spec.ttlSecondsAfterFinished.hasValue() ||
        !oldObject.?status.lifecycle.ttlSecondsAfterFinished.hasValue()
      messageExpression: >-
        'spec.ttlSecondsAfterFinished: the TTL still applies after you remove the field. The TrainJob and the volume claims ' +
        'that it owns are deleted ' + string(oldObject.status.lifecycle.ttlSecondsAfterFinished) +
        ' seconds after it finishes, so copy your results before then'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: trainjob-warnings
  labels:
    app.kubernetes.io/name: trainjob-controller
spec:
  policyName: trainjob-warnings
  validationActions: ["Warn"]
