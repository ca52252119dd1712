{{- if .Values.savedLogs.enabled }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trainjob-controller-saved-logs
  {{- include "trainjob-controller.metadata" (dict "root" .) | nindent 2 }}
rules:
- apiGroups: [""]
  resources: [pods, pods/log]
  verbs: [get]
---
{{ include "trainjob-controller.binding" (dict "root" . "kind" "ClusterRole" "name" "trainjob-controller-saved-logs") }}
{{- end }}
