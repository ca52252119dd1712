# Kubernetes stores managedFields that are nested almost as deeply as its JSON parser allows. A list adds more levels, so
# one such object makes its kind unlistable in all namespaces. See docs/reference/security.md#admission-policies.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: trainjob-managed-fields
  labels:
    app.kubernetes.io/name: trainjob-controller
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      # The API server ignores the managedFields in a request for a subresource.
      - apiGroups: ["trainer.kubeflow.org"]
        apiVersions: ["*"]
        operations: ["CREATE", "UPDATE"]
        resources: ["trainjobs", "trainingruntimes", "clustertrainingruntimes"]
        scope: "*"
  matchConditions:
    # A tenant could fill managedFields to CEL's cost limit, so that Kueue can no longer suspend the TrainJob. Controllers
    # only add their own fields. A client with all permissions, such as a GitOps tool, can pass on a tenant's.
    - name: is-not-update-by-controller
      expression: >-
        request.operation != 'UPDATE' ||
        !authorizer.group('trainer.kubeflow.org').resource('trainjobs').subresource('status').check('patch').allowed() ||
        authorizer.group('trainer.kubeflow.org').resource('trainjobs').subresource('status').check('*').allowed()
  validations:
    # CEL has no recursion, so each call of all() descends one level. The CRDs' deepest field needs a few levels less.
    - expression: >-
        object.metadata.?managedFields.orValue([]).map(entry, entry.?fieldsV1.orValue({})).all(v,
        v.all(k, v, v.all(k, v, v.all(k, v, v.all(k, v, v.all(k, v, v.all(k, v, v.all(k, v,
        v.all(k, v, v.all(k, v, v.all(k, v, v.all(k, v, v.all(k, v, v.all(k, v, v.all(k, v,
        v.all(k, v, v.all(k, v, v.all(k, v, v.all(k, v, v.all(k, v, v.all(k, v, v.all(k, v,
        v.all(k, v, v.all(k, v, v.all(k, v, v.all(k, v, v.all(k, v, v.all(k, v, v.all(k, v,
        size(v) == 0
        )))))))))))))))))))))))))))))
      message: "metadata.managedFields has a fieldsV1 with more than 28 levels: remove that entry"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: trainjob-managed-fields
  labels:
    app.kubernetes.io/name: trainjob-controller
spec:
  policyName: trainjob-managed-fields
  validationActions: ["Deny"]
