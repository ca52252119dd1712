# The resources that all overlays share. Optional features are in ../components.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- namespace.yaml
- ../../crds
- ../../rbac
- ../../admission-policy
- deployment.yaml
- metrics-service.yaml
- disruption-budget.yaml
- network-policy.yaml
configurations:
- kustomizeconfig.yaml
