# Optional. Prevents everyone except the controller, including cluster administrators, from modifying
# or deleting the runtime snapshot that a TrainJob owns. To repair one manually, see docs/admin/security.md.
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
      - apiGroups: [""]
        apiVersions: ["v1"]
        operations: ["CREATE", "UPDATE", "DELETE"]
        resources: ["configmaps"]
        scope: Namespaced
  matchConditions:
    - name: has-snapshot-name
      expression: "(request.operation == 'DELETE' ? oldObject : object).metadata.name.endsWith('-runtime-snapshot')"
    - name: belongs-to-trainjob
      # Match the label or the owner, because the controller adopts an unlabeled ConfigMap that a
      # TrainJob owns. Check the old object too, so that a user cannot remove them first. A ConfigMap
      # that only has the name of a snapshot is not matched.
      expression: >-
        [object, oldObject].exists(o, o != null && (
        'trainer.kubeflow.org/trainjob-name' in o.metadata.?labels.orValue({}) ||
        o.metadata.?ownerReferences.orValue([]).exists(r,
        r.kind == 'TrainJob' && r.apiVersion.startsWith('trainer.kubeflow.org/'))))
    - name: exclude-controllers
      # Exempt the controller, the garbage collector and the namespace controller. The last two are
      # system:kube-controller-manager unless it runs with --use-service-account-credentials.
      expression: >-
        !(request.userInfo.username in [
        'system:serviceaccount:trainjob-system:trainjob-controller',
        'system:serviceaccount:kube-system:generic-garbage-collector',
        'system:serviceaccount:kube-system:namespace-controller',
        'system:kube-controller-manager'])
  variables:
    # A backup tool restores a snapshot without an owner, and an administrator deletes it later. Both require the
    # custom verb restore on trainjobs/status. No request uses that verb, so only cluster-admin has it by default.
    - name: isRestore
      expression: >-
        size((oldObject == null ? object : oldObject).metadata.?ownerReferences.orValue([])) == 0 &&
        authorizer.group('trainer.kubeflow.org').resource('trainjobs').subresource('status')
        .namespace(request.namespace).check('restore').allowed()
    - name: dataUnchanged
      expression: >-
        object.?data == oldObject.?data && object.?binaryData == oldObject.?binaryData &&
        object.?immutable == oldObject.?immutable
    - name: metadataUnchanged
      expression: >-
        object.metadata.?labels == oldObject.metadata.?labels &&
        object.metadata.?annotations == oldObject.metadata.?annotations &&
        object.metadata.?finalizers == oldObject.metadata.?finalizers &&
        object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
  validations:
    # Allow restores, and the no-op updates that storage version migration uses to rewrite objects.
    - expression: variables.isRestore || request.operation == 'UPDATE' && variables.dataUnchanged && variables.metadataUnchanged
      reason: Forbidden
      messageExpression: >-
        'ConfigMap ' + (request.operation == 'DELETE' ? oldObject : object).metadata.name +
        ' is the runtime snapshot of a TrainJob, and ' + request.userInfo.username +
        ' may not write or delete it: to use another runtime, recreate the TrainJob; the snapshot is deleted with its TrainJob' +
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
