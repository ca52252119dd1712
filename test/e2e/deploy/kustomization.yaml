# artifacts/deploy with profiling and the progress server.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../../artifacts/deploy
components:
- ../../../artifacts/deploy/components/progress
patches:
- target: {kind: Deployment, name: trainjob-controller}
  patch: |-
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --profiling}
