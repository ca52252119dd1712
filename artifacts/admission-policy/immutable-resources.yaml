# The CRD cannot compare quantities by value, which is needed because a Go client such as Kueue rewrites 0.5 as 500m. This
# policy keeps resourcesPerNode immutable without the webhook. Otherwise, the next restart would apply an edit.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: trainjob-immutable-resources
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
  variables:
    - name: before
      expression: "['requests', 'limits'].map(list, dyn(oldObject).?spec.trainer.resourcesPerNode[?list].orValue({}))"
    - name: after
      expression: "['requests', 'limits'].map(list, dyn(object).?spec.trainer.resourcesPerNode[?list].orValue({}))"
    - name: hasEqualValues
      expression: >-
        variables.before.all(i, before, size(before) == size(variables.after[i]) && before.all(name, value,
        name in variables.after[i] && quantity(string(dyn(value))) == quantity(string(dyn(variables.after[i][name])))))
  validations:
    - expression: variables.before == variables.after || variables.hasEqualValues
      message: "spec.trainer.resourcesPerNode is immutable: create a new TrainJob to change it"
      messageExpression: >-
        'spec.trainer.resourcesPerNode is immutable and cannot be changed to requests {%s} and limits {%s}: '.format(
        variables.after.map(list, list.map(name, name + ': ' + string(dyn(list[name]))).join(', '))) +
        'create a new TrainJob to change it'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: trainjob-immutable-resources
  labels:
    app.kubernetes.io/name: trainjob-controller
spec:
  policyName: trainjob-immutable-resources
  validationActions: ["Deny"]
