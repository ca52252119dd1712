# Enables the progress server, which writes reports from training code to a TrainJob's
# status.trainerStatus. Requires the webhook component, whose certificate it uses.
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
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --progress-bind-address=:9444
