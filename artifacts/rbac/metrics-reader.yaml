# Bind this role to the ServiceAccount that scrapes the controller and the history server.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trainjob-metrics-reader
  labels:
    app.kubernetes.io/name: trainjob-controller
rules:
- nonResourceURLs: [/metrics]
  verbs: [get]
