# The controller's ServiceAccount and permissions, and the user-facing roles. The webhook's
# permissions are in webhook/. Requires the trainjob-system namespace, which artifacts/deploy creates.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- service-account.yaml
- controller.yaml
- saved-logs.yaml
- leader-election.yaml
- external-runtimes.yaml
- metrics-reader.yaml
- users
