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
    # restores the field first, and returns its own warning. See docs/tasks/deadlines.md.
    # Until the controller has recorded the TTL in the status, removing the field does remove the TTL.
    - expression: >-
        !oldObject.?spec.ttlSecondsAfterFinished.hasValue() || object.?spec.ttlSecondsAfterFinished.hasValue() ||
        !oldObject.?status.lifecycle.ttlSecondsAfterFinished.hasValue()
      messageExpression: >-
        'spec.ttlSecondsAfterFinished: the TTL still applies after you remove the field. The TrainJob and the volume claims ' +
        'that it owns are deleted ' + string(oldObject.status.lifecycle.ttlSecondsAfterFinished) +
        ' seconds after it finishes, so copy your results before then'
    # The CRD cannot compare quantities by value, which is needed because a Go client rewrites 0.5 as 500m. Only the webhook
    # rejects this edit. It runs after this policy, so the message must fit both results.
    - expression: >-
        ['requests', 'limits'].all(list,
        [dyn(oldObject).?spec.trainer.resourcesPerNode[?list].orValue({})].all(before,
        [dyn(object).?spec.trainer.resourcesPerNode[?list].orValue({})].all(after,
        before == after || size(before) == size(after) &&
        before.all(name, name in after && quantity(string(dyn(before[name]))) == quantity(string(dyn(after[name])))))))
      message: "spec.trainer.resourcesPerNode: an existing JobSet keeps its resources, so create a new TrainJob to change them"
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
