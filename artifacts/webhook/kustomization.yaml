# The admission webhooks, which reject invalid objects when they are applied. They require a running
# controller with --webhook, which injects the caBundle.
# To use cert-manager instead, see docs/reference/installation.md#certificates.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- mutating.yaml
- validating.yaml
