# The controller runs the runtime in the snapshot that a TrainJob owns. This policy prevents users who
# can write ConfigMaps from forging or modifying one. See docs/admin/security.md.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: trainjob-runtime-snapshots
  labels:
    app.kubernetes.io/name: trainjob-controller
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      # Deletion is harmless, because the controller then takes a new snapshot from the runtime.
      - apiGroups: [""]
        apiVersions: ["v1"]
        operations: ["CREATE", "UPDATE"]
        resources: ["configmaps"]
        scope: Namespaced
  matchConditions:
    - name: has-snapshot-name
      expression: "object.metadata.name.endsWith('-runtime-snapshot')"
    # The controller never uses a ConfigMap without this owner, such as one that a backup tool has restored.
    - name: belongs-to-trainjob
      expression: >-
        object.metadata.?ownerReferences.orValue([]).exists(r,
        r.kind == 'TrainJob' && r.apiVersion.startsWith('trainer.kubeflow.org/'))
  variables:
    - name: unchanged
      expression: >-
        oldObject != null && object.?data == oldObject.?data &&
        object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
    # Identify a controller by its permissions, so that it can have any name and run anywhere. This also
    # matches Kubeflow Trainer and cluster-admin.
    - name: isController
      expression: >-
        authorizer.group('trainer.kubeflow.org').resource('trainjobs').subresource('status').check('patch').allowed()
    # No request uses this verb, so granting it has no other effect.
    - name: mayRestore
      expression: >-
        authorizer.group('trainer.kubeflow.org').resource('trainjobs').subresource('status')
        .namespace(request.namespace).check('restore').allowed()
  validations:
    - expression: variables.unchanged || variables.isController || variables.mayRestore
      reason: Forbidden
      messageExpression: >-
        'ConfigMap ' + object.metadata.name + ' is the runtime snapshot of a TrainJob, and ' + request.userInfo.username +
        ' may not write it: to use another runtime, recreate the TrainJob' +
        '; restoring a backup requires the verb restore on trainjobs/status'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: trainjob-runtime-snapshots
  labels:
    app.kubernetes.io/name: trainjob-controller
spec:
  policyName: trainjob-runtime-snapshots
  validationActions: ["Deny"]
