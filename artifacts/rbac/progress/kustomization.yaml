# What the controller may do besides where it runs with --progress-server.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- roles.yaml
