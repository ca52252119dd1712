apiVersion: v1
kind: ConfigMap
metadata:
  name: kubeflow-trainer-public
  namespace: kubeflow-system
  labels:
    app.kubernetes.io/name: trainjob-controller
data:
  kubeflow_trainer_version: v2.4.0
---
# The SDK reads the ConfigMap with the user's credentials.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kubeflow-trainer-public
  namespace: kubeflow-system
  labels:
    app.kubernetes.io/name: trainjob-controller
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [kubeflow-trainer-public]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kubeflow-trainer-public
  namespace: kubeflow-system
  labels:
    app.kubernetes.io/name: trainjob-controller
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kubeflow-trainer-public
subjects:
- apiGroup: rbac.authorization.k8s.io
  kind: Group
  name: system:authenticated
