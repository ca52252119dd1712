{{- if .Values.admissionPolicy.enabled }}
{{- $user := printf "system:serviceaccount:%s:%s" .Release.Namespace .Values.serviceAccount.name }}
{{- $text := .Files.Get "files/admission-policy/runtime-snapshots.yaml" | replace "system:serviceaccount:trainjob-system:trainjob-controller" $user }}
{{- range splitList "\n---\n" $text }}
{{- with fromYaml . }}
---
{{ include "trainjob-controller.manifest" (dict "root" $ "object" .) }}
{{- end }}
{{- end }}
{{- end }}
