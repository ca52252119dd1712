apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trainjob-controller-progress
  labels:
    app.kubernetes.io/name: trainjob-controller
rules:
# Read the metadata of the pod that a token is bound to, once per token, to find its TrainJob.
- apiGroups: [""]
  resources: [pods]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trainjob-controller-progress
  labels:
    app.kubernetes.io/name: trainjob-controller
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: trainjob-controller-progress
subjects:
- kind: ServiceAccount
  name: trainjob-controller
  namespace: trainjob-system
