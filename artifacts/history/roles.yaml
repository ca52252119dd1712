# What the archive may do: read. Each rule says why it is there.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trainjob-history
  labels:
    app.kubernetes.io/name: trainjob-history
rules:
# The jobs, and the JobSets, Jobs and pods that they become. Of Jobs and pods the watch asks
# only for those of JobSets, which RBAC cannot say.
- apiGroups: [trainer.kubeflow.org]
  resources: [trainjobs]
  verbs: [list, watch]
- apiGroups: [jobset.x-k8s.io]
  resources: [jobsets]
  verbs: [list, watch]
- apiGroups: [batch]
  resources: [jobs]
  verbs: [list, watch]
# Snapshots of runtimes: the watch asks only for ConfigMaps with the label
# trainer.kubeflow.org/trainjob-name. Events: only for those about TrainJobs and JobSets, and
# for warnings about Jobs and pods.
- apiGroups: [""]
  resources: [pods, configmaps, events]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trainjob-history
  labels:
    app.kubernetes.io/name: trainjob-history
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: trainjob-history
subjects:
- kind: ServiceAccount
  name: trainjob-history
  namespace: trainjob-system
