# Lets the history server authenticate client certificates.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trainjob-history-access
  labels:
    app.kubernetes.io/name: trainjob-history
rules:
# The API server publishes the CA for client certificates in this ConfigMap in kube-system.
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [extension-apiserver-authentication]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trainjob-history-access
  labels:
    app.kubernetes.io/name: trainjob-history
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: trainjob-history-access
subjects:
- kind: ServiceAccount
  name: trainjob-history
  namespace: trainjob-system
