# To pull the images from your own registry, use this directory as a resource of an overlay
# with `images:` entries (name, newName, newTag).
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- deepspeed-distributed.yaml
- flux-distributed.yaml
- jax-distributed.yaml
- mlx-distributed.yaml
- plain.yaml
- torch-distributed-preflight.yaml
- torch-distributed.yaml
- torch-elastic.yaml
- torchtune-llama3.2-1b.yaml
- torchtune-llama3.2-3b.yaml
- torchtune-qwen2.5-1.5b.yaml
- xgboost-distributed.yaml
