# What training pods reach the progress server by, and the rights it needs. The component
# deploy/components/progress has the controller serve it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- service.yaml
- network-policy.yaml
- ../rbac/progress
