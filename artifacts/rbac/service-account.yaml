apiVersion: v1
kind: ServiceAccount
metadata:
  name: trainjob-controller
  namespace: trainjob-system
  labels:
    app.kubernetes.io/name: trainjob-controller
# The Deployment mounts the token explicitly. Other pods do not mount it by default.
automountServiceAccountToken: false
