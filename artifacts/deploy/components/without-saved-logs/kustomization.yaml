# Stops the controller from saving the logs of failed attempts, and removes its permission to read pod logs.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target:
    kind: ClusterRole(Binding)?
    name: trainjob-controller-saved-logs
  patch: |-
    $patch: delete
    kind: any
    metadata:
      name: any
- target:
    kind: Deployment
    name: trainjob-controller
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --save-logs=false
