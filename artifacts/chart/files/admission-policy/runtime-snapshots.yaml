# The controller runs the runtime in the snapshot that a TrainJob owns, and training pods run the worker hook. This policy
# prevents users who can write ConfigMaps from forging or modifying either. See docs/reference/security.md#admission-policies.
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
      # Deletion is harmless, because the controller then recreates the ConfigMap.
      - apiGroups: [""]
        apiVersions: ["v1"]
        operations: ["CREATE", "UPDATE"]
        resources: ["configmaps"]
        scope: Namespaced
  matchConditions:
    # The controller never uses a snapshot that no TrainJob owns, such as one that a backup tool has restored.
    - name: is-worker-hook-or-snapshot
      expression: >-
        object.metadata.name.matches('^trainjob-worker-hook-[0-9a-f]{12}$') ||
        (object.metadata.name.endsWith('-runtime-snapshot') &&
        object.metadata.?ownerReferences.orValue([]).exists(r,
        r.kind == 'TrainJob' && r.apiVersion.startsWith('trainer.kubeflow.org/')))
  variables:
    - name: unchanged
      expression: >-
        oldObject != null && object.?data == oldObject.?data && object.?binaryData == oldObject.?binaryData &&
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
        'ConfigMap ' + object.metadata.name + ' belongs to the TrainJob controller, and ' + request.userInfo.username +
        ' may not write it: ' + (object.metadata.name.endsWith('-runtime-snapshot') ?
        'to use another runtime, create a new TrainJob' : 'to run without the worker hook, set TRAINJOB_WORKER_HOOK to Disabled') +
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
