# Lets the controller read the external runtimes listed in --external-runtime-kinds. This
# ClusterRole aggregates the rules of every ClusterRole with the label below. For example, to
# let the controller read SlurmRuntimes:
#
#   apiVersion: rbac.authorization.k8s.io/v1
#   kind: ClusterRole
#   metadata:
#     name: trainjob-controller-slurm-runtimes
#     labels:
#       trainer.kubeflow.org/aggregate-to-trainjob-controller: "true"
#   rules:
#   - apiGroups: [slurm.example.com]
#     resources: [slurmruntimes]
#     verbs: [get]
#
# The controller needs only `get`: it reads external runtimes by name and does not watch them.
# See docs/admin/runtimes.md#external-runtimes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trainjob-controller-external-runtimes
  labels:
    app.kubernetes.io/name: trainjob-controller
aggregationRule:
  clusterRoleSelectors:
  - matchLabels:
      trainer.kubeflow.org/aggregate-to-trainjob-controller: "true"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trainjob-controller-external-runtimes
  labels:
    app.kubernetes.io/name: trainjob-controller
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: trainjob-controller-external-runtimes
subjects:
- kind: ServiceAccount
  name: trainjob-controller
  namespace: trainjob-system
