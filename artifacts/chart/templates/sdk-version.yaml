{{- if .Values.sdkVersion.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: kubeflow-trainer-public
  namespace: kubeflow-system
  {{- include "trainjob-controller.metadata" (dict "root" .) | nindent 2 }}
data:
  kubeflow_trainer_version: v2.4.0
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kubeflow-trainer-public
  namespace: kubeflow-system
  {{- include "trainjob-controller.metadata" (dict "root" .) | nindent 2 }}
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
  {{- include "trainjob-controller.metadata" (dict "root" .) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kubeflow-trainer-public
subjects:
- apiGroup: rbac.authorization.k8s.io
  kind: Group
  name: system:authenticated
{{- end }}
