apiVersion: v1
kind: ServiceAccount
metadata:
  name: trainjob-history
  namespace: trainjob-system
  labels:
    app.kubernetes.io/name: trainjob-history
# The Deployment mounts the token explicitly.
automountServiceAccountToken: false
