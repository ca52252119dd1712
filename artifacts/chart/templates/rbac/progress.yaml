{{- /* See artifacts/rbac/progress for why each rule is needed. */ -}}
{{- if include "trainjob-controller.runsProgressServer" . }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trainjob-controller-progress
  {{- include "trainjob-controller.metadata" (dict "root" .) | nindent 2 }}
rules:
- apiGroups: [""]
  resources: [pods]
  verbs: [get]
---
{{ include "trainjob-controller.binding" (dict "root" . "kind" "ClusterRole" "name" "trainjob-controller-progress") }}
{{- end }}
