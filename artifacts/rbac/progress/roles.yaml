apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trainjob-controller-progress
  labels:
    app.kubernetes.io/name: trainjob-controller
rules:
# Ask whose a token is that a report of progress came with.
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
# See to which job the pod belongs that the token was made for: its metadata, once for each
# token.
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
