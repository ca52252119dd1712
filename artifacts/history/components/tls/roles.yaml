# Ask the API server whose a token is, and what its owner may see. Nothing is written by that.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trainjob-history-access
  labels:
    app.kubernetes.io/name: trainjob-history
rules:
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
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
---
# For whoever sends audit events to the archive: see docs/history.md. Nobody has it by default.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trainjob-history-audit
  labels:
    app.kubernetes.io/name: trainjob-history
rules:
- apiGroups: [history.trainer.kubeflow.org]
  resources: [auditevents]
  verbs: [create]
