# artifacts/deploy as an admin extends it: nodes at fault are marked, and profiles are served.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../../artifacts/deploy
- ../../../artifacts/rbac/preflight-quarantine
patches:
- target: {kind: Deployment, name: trainjob-controller}
  patch: |-
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --preflight-quarantine=1h}
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --profiling}
