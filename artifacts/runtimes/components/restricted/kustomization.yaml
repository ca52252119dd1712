# Makes the bundled runtimes, except flux-distributed, meet the restricted Pod Security Standard.
# See docs/admin/runtimes.md#restricted-pod-security.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- path: security-context.yaml
  target: {kind: ClusterTrainingRuntime, name: "(plain|torch-elastic|torch-distributed-preflight|(torch|jax|xgboost|deepspeed|mlx)-distributed)"}
- path: launcher.yaml
  target: {kind: ClusterTrainingRuntime, name: "(deepspeed|mlx)-distributed"}
# home.yaml appends to this list, which only torch-elastic has.
- patch: |
    - op: add
      path: /spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/env
      value: []
  target: {kind: ClusterTrainingRuntime, name: "(plain|torch-distributed-preflight|(torch|jax|xgboost)-distributed)"}
- path: home.yaml
  target: {kind: ClusterTrainingRuntime, name: "(plain|torch-elastic|torch-distributed-preflight|(torch|jax|xgboost)-distributed)"}
- path: security-context.yaml
  target: {kind: ClusterTrainingRuntime, name: "torchtune-(llama3.2-1b|llama3.2-3b|qwen2.5-1.5b)"}
- path: torchtune.yaml
  target: {kind: ClusterTrainingRuntime, name: "torchtune-(llama3.2-1b|llama3.2-3b|qwen2.5-1.5b)"}
