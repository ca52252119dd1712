# Use this transformer to install overlays/cert-manager in another namespace. See docs/reference/installation.md#change-the-namespace.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- replacements.yaml
