# Enables the admission webhooks, with their Service, RBAC and NetworkPolicy rule. The controller is
# safe without them, but errors then appear in a TrainJob's status instead of at creation.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- service.yaml
- ../../../rbac/webhook
- ../../../webhook
patches:
- path: port.yaml
- target:
    kind: Deployment
    name: trainjob-controller
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --webhook
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --webhook-bind-address=:9443
- target:
    kind: NetworkPolicy
    name: trainjob-controller
  patch: |-
    # The API server connects from outside the pod network.
    - op: add
      path: /spec/ingress/-
      value:
        ports:
        - port: webhook
          protocol: TCP
