# What an admin adds so that the controller may read SlurmRuntimes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trainjob-controller-slurm-runtimes
  labels:
    trainer.kubeflow.org/aggregate-to-trainjob-controller: "true"
rules:
- apiGroups: [slurm.example.com]
  resources: [slurmruntimes]
  verbs: [get]
