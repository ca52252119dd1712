# The default installation, for `kubectl apply -k artifacts/deploy`: two replicas, and the webhook
# with self-managed certificates. For other configurations, see overlays/ and docs/reference/installation.md#customize-the-installation.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- overlays/ha
