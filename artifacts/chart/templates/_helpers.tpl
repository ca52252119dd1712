{{/* The image of the controller: a digest takes the place of the tag. */}}
{{- define "trainjob-controller.image" -}}
{{- with .Values.image -}}
{{- if .digest -}}
{{ .repository }}@{{ .digest }}
{{- else -}}
{{ .repository }}:{{ .tag | default $.Chart.AppVersion }}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The image of preflight, in the runtimes that have it: beside that of the controller. */}}
{{- define "trainjob-controller.preflightImage" -}}
{{- if .Values.runtimes.preflightImage -}}
{{ .Values.runtimes.preflightImage }}
{{- else -}}
{{ regexReplaceAll "[^/]*$" .Values.image.repository "preflight" }}:{{ .Chart.AppVersion }}
{{- end -}}
{{- end -}}

{{/* GOMEMLIMIT: nine tenths of the limit of memory, so that Go collects garbage harder
before the limit is reached. */}}
{{- define "trainjob-controller.memoryLimit" -}}
{{- $limit := .Values.resources.limits.memory -}}
{{- $mebibytes := trimSuffix "Mi" $limit -}}
{{- if hasSuffix "Gi" $limit -}}
{{- $mebibytes = mul 1024 (int64 (trimSuffix "Gi" $limit)) -}}
{{- end -}}
{{- div (mul 9 (int64 $mebibytes)) 10 -}}MiB
{{- end -}}
