{{- if .Values.admissionPolicy.enabled }}
{{- range splitList "\n---\n" (.Files.Get "files/admission-policy/runtime-snapshots.yaml") }}
{{- with fromYaml . }}
---
{{ include "trainjob-controller.manifest" (dict "root" $ "object" .) }}
{{- end }}
{{- end }}
{{- end }}
