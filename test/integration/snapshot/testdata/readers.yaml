# Lets the controller read every kind of these tests, from the start. How an admin gives such
# rights, with a label, has a test of its own.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: readers-of-opaque-runtimes}
rules:
- apiGroups: [slurm.example.com, late.example.com, gone.example.com]
  resources: ["*"]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: readers-of-opaque-runtimes}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: readers-of-opaque-runtimes}
subjects: [{kind: ServiceAccount, name: trainjob-controller, namespace: trainjob-system}]
