{{- /* See artifacts/history for why each rule is needed. */ -}}
{{- if .Values.history.enabled }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trainjob-history
  {{- include "trainjob-controller.metadata" (dict "root" . "app" "trainjob-history") | nindent 2 }}
rules:
- apiGroups: [trainer.kubeflow.org]
  resources: [trainjobs]
  verbs: [list, watch]
- apiGroups: [jobset.x-k8s.io]
  resources: [jobsets]
  verbs: [list, watch]
- apiGroups: [batch]
  resources: [jobs]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [pods, configmaps]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [events]
  verbs: [watch]
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
{{- if .Values.history.logLines }}
- apiGroups: [""]
  resources: [pods/log]
  verbs: [get]
{{- end }}
---
{{ include "trainjob-controller.binding" (dict "root" . "kind" "ClusterRole" "name" "trainjob-history" "app" "trainjob-history" "serviceAccount" .Values.history.serviceAccount.name) }}
{{- if .Values.history.tlsSecretName }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trainjob-history-access
  {{- include "trainjob-controller.metadata" (dict "root" . "app" "trainjob-history") | nindent 2 }}
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [extension-apiserver-authentication]
  verbs: [list, watch]
---
{{ include "trainjob-controller.binding" (dict "root" . "kind" "ClusterRole" "name" "trainjob-history-access" "app" "trainjob-history" "serviceAccount" .Values.history.serviceAccount.name) }}
{{- end }}
{{- end }}
