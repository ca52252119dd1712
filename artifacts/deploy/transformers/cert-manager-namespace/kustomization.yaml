# Use this transformer to install overlays/cert-manager in another namespace. See docs/getting-started/installation.md#kustomize.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- replacements.yaml
