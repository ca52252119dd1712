# Training code reports its progress into status.trainerStatus of its job. Needs the
# component webhook, with whose certificate the reports are taken.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- ../../../progress
patches:
- target:
    kind: Deployment
    name: trainjob-controller
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --progress-server
