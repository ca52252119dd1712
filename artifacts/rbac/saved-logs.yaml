# Lets the controller save the log of a failed attempt. The component without-saved-logs removes this role.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trainjob-controller-saved-logs
  labels:
    app.kubernetes.io/name: trainjob-controller
rules:
# Check that the failed pod belongs to the TrainJob's JobSet, and read the end of its log.
- apiGroups: [""]
  resources: [pods, pods/log]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trainjob-controller-saved-logs
  labels:
    app.kubernetes.io/name: trainjob-controller
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: trainjob-controller-saved-logs
subjects:
- kind: ServiceAccount
  name: trainjob-controller
  namespace: trainjob-system
