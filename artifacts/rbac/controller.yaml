# What the controller may do in every namespace. Each rule says why it is there. The
# tests run the controller with exactly these rights, and fail if one is never used.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trainjob-controller
  labels:
    app.kubernetes.io/name: trainjob-controller
rules:
# Follow TrainJobs; read one anew before what must not be done on the word of a cache
# (get); delete one when its time to live after finishing has passed.
- apiGroups: [trainer.kubeflow.org]
  resources: [trainjobs]
  verbs: [get, list, watch, delete]
# Write the status. Every write is a patch that carries the resourceVersion it was
# computed from.
- apiGroups: [trainer.kubeflow.org]
  resources: [trainjobs/status]
  verbs: [patch]
# Never called. Where OwnerReferencesPermissionEnforcement is on, the API server asks for
# it when an owner reference with blockOwnerDeletion is set, as on all that a job owns.
- apiGroups: [trainer.kubeflow.org]
  resources: [trainjobs/finalizers]
  verbs: [update]
# Runtimes are read, and never written.
- apiGroups: [trainer.kubeflow.org]
  resources: [trainingruntimes, clustertrainingruntimes]
  verbs: [list, watch]
# Snapshots of runtimes, hostfiles for MPI, scripts for Flux: create; read live when a
# name is taken (get); bring a label or a hostfile up to date (patch). The watch asks only
# for what has the label trainer.kubeflow.org/trainjob-name, which RBAC cannot say.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, list, watch, create, patch]
# Keys of MPI and Flux jobs. They are made once and never read: there is no get, no list
# and no watch on purpose.
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
# Build, follow, suspend, resume (patch) and end JobSets; bring the pod templates of a
# suspended one up to date (get, update).
- apiGroups: [jobset.x-k8s.io]
  resources: [jobsets]
  verbs: [get, list, watch, create, update, patch, delete]
# Delete the suspended Jobs of a JobSet that JobSet has to make anew, because a patch took
# something out of their pods. They are looked up when that happens, and not watched.
- apiGroups: [batch]
  resources: [jobs]
  verbs: [list, delete]
# Gang scheduling: one PodGroup for a job, of the scheduler its runtime names. They are
# listed once after a start, for what is left of jobs that have finished. Where there is no
# such scheduler, these rights mean nothing.
- apiGroups: [scheduling.x-k8s.io]
  resources: [podgroups]
  verbs: [get, list, create, update, delete]
- apiGroups: [scheduling.volcano.sh]
  resources: [podgroups]
  verbs: [get, list, create, update, delete]
- apiGroups: [scheduling.k8s.io]
  resources: [workloads, podgroups]
  verbs: [get, list, create, update, delete]
# What preflight says on the nodes of a job. The watch begins with the first job that has
# it, and asks only for pods with the label trainer.kubeflow.org/preflight, which RBAC
# cannot say. What holds up the pods of a job that waits for them is read from some of them,
# now and then (list).
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
# Tell what happens. A repeated event is patched into the one that is there. What JobSet
# and Kubernetes may not create, or mount, for a job they tell in events alone: those of a namespace
# in which a job waits for its pods are looked through (list), and not watched. What has
# preempted a gang, the scheduler tells there too.
- apiGroups: [""]
  resources: [events]
  verbs: [create, list, patch]
# See which job holds the Service that a runtime names for all its jobs.
- apiGroups: [""]
  resources: [services]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trainjob-controller
  labels:
    app.kubernetes.io/name: trainjob-controller
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: trainjob-controller
subjects:
- kind: ServiceAccount
  name: trainjob-controller
  namespace: trainjob-system
