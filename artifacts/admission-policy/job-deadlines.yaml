# Optional. Restricts the controller's permission to patch Jobs to what it needs to end an attempt.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: trainjob-controller-job-deadlines
  labels:
    app.kubernetes.io/name: trainjob-controller
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [batch]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [jobs]
  matchConditions:
  # Match any namespace, because kustomize does not rewrite the expression when it moves the controller.
  - name: is-the-controller
    expression: request.userInfo.username.matches('^system:serviceaccount:[^:]+:trainjob-controller$')
  variables:
  - name: otherSpecFieldsUnchanged
    expression: >-
      dyn(object.spec).all(f, f == 'activeDeadlineSeconds' ||
      (f in dyn(oldObject.spec) && dyn(object.spec)[f] == dyn(oldObject.spec)[f])) &&
      dyn(oldObject.spec).all(f, f in dyn(object.spec))
  - name: metadataUnchanged
    expression: >-
      object.metadata.?labels == oldObject.metadata.?labels &&
      object.metadata.?annotations == oldObject.metadata.?annotations &&
      object.metadata.?finalizers == oldObject.metadata.?finalizers &&
      object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
  validations:
  - expression: >-
      oldObject.metadata.?ownerReferences.orValue([]).exists(r,
      r.kind == 'JobSet' && r.apiVersion.startsWith('jobset.x-k8s.io/'))
    message: the TrainJob controller may update only the Jobs of a JobSet
    reason: Forbidden
  - expression: object.spec.?activeDeadlineSeconds.orValue(0) == 1 && variables.otherSpecFieldsUnchanged && variables.metadataUnchanged
    message: the TrainJob controller may change only spec.activeDeadlineSeconds of a Job, and only to 1
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: trainjob-controller-job-deadlines
  labels:
    app.kubernetes.io/name: trainjob-controller
spec:
  policyName: trainjob-controller-job-deadlines
  validationActions: [Deny]
