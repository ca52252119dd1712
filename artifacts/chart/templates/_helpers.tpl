{{/*
Standard labels. Takes a dict with:
  root:   the root context
  app:    optional value of app.kubernetes.io/name (default: trainjob-controller)
  labels: optional additional labels
Selectors use only app.kubernetes.io/name. They are immutable, so they must match the kustomize manifests for
Helm to adopt a kustomize installation.
*/}}
{{- define "trainjob-controller.labels" -}}
{{- $standard := dict
  "app.kubernetes.io/name" (.app | default "trainjob-controller")
  "app.kubernetes.io/instance" .root.Release.Name
  "app.kubernetes.io/version" .root.Chart.AppVersion
  "app.kubernetes.io/managed-by" .root.Release.Service
  "helm.sh/chart" (printf "%s-%s" .root.Chart.Name .root.Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-") -}}
{{- merge $standard (.labels | default dict) (.root.Values.commonLabels | default dict) | toYaml -}}
{{- end -}}

{{/*
Labels and annotations of a resource. Takes the same dict as trainjob-controller.labels, plus optional annotations.
*/}}
{{- define "trainjob-controller.metadata" -}}
labels:
  {{- include "trainjob-controller.labels" . | nindent 2 }}
{{- with merge dict (.annotations | default dict) (.root.Values.commonAnnotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/*
Renders a manifest from files/ with the chart's labels and annotations. Takes a dict with root, object, and
optional labels and annotations.
*/}}
{{- define "trainjob-controller.manifest" -}}
{{- $metadata := include "trainjob-controller.metadata" . | fromYaml -}}
{{- merge .object (dict "metadata" $metadata) | toYaml -}}
{{- end -}}

{{/*
Image reference. Takes a dict with root, image, and the name of the image to use from the controller's registry
if image.repository is empty. The tag defaults to the controller's.
*/}}
{{- define "trainjob-controller.image" -}}
{{- $repository := .image.repository | default (regexReplaceAll "[^/]+$" .root.Values.image.repository .name) -}}
{{- if .image.digest -}}
{{ $repository }}@{{ .image.digest }}
{{- else -}}
{{ $repository }}:{{ .image.tag | default .root.Values.image.tag | default .root.Chart.AppVersion }}
{{- end -}}
{{- end -}}

{{/*
The GOMEMLIMIT environment variable, at 90% of the memory limit. Takes the values of a workload. Renders
nothing if there is no memory limit or extraEnv sets the variable.
*/}}
{{- define "trainjob-controller.goMemLimit" -}}
{{- $limit := ((.resources).limits).memory -}}
{{- range .extraEnv -}}
  {{- if eq .name "GOMEMLIMIT" }}{{ $limit = "" }}{{ end -}}
{{- end -}}
{{- if $limit -}}
{{- $units := dict "" 1 "n" 1e-9 "u" 1e-6 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18
  "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 -}}
{{- $number := regexFind "^[+]?[0-9.]+([eE][+-]?[0-9]+)?" (toString $limit) -}}
{{- $bytes := mulf $number (get $units (trimPrefix $number (toString $limit))) -}}
{{- with divf (mulf $bytes 0.9) 0x1p20 | floor | int64 -}}
- name: GOMEMLIMIT
  value: {{ . }}MiB
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Half of a resource quantity, in the same unit.
*/}}
{{- define "trainjob-controller.half" -}}
{{- $number := regexFind "^[+]?[0-9.]+" (toString .) -}}
{{ divf $number 2 }}{{ trimPrefix $number (toString .) }}
{{- end -}}

{{/*
Scheduling and security fields of a pod spec. Takes a dict with root and the values of a workload.
*/}}
{{- define "trainjob-controller.podSettings" -}}
{{- range $field := list "priorityClassName" "nodeSelector" "affinity" "tolerations" "topologySpreadConstraints" }}
{{- with get $.values $field }}
{{ dict $field . | toYaml }}
{{- end }}
{{- end }}
{{- with .values.podSecurityContext }}
securityContext:
  {{- ternary (omit . "runAsUser" "runAsGroup" "fsGroup") . $.root.Values.openshift.enabled | toYaml | nindent 2 }}
{{- end }}
{{- end -}}

{{/*
Binds a role to a ServiceAccount in the release namespace. Takes a dict with root, kind (Role or ClusterRole),
name, and optional app and serviceAccount (default: the controller's).
*/}}
{{- define "trainjob-controller.binding" -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ .kind }}Binding
metadata:
  name: {{ .name }}
  {{- if eq .kind "Role" }}
  namespace: {{ .root.Release.Namespace | quote }}
  {{- end }}
  {{- include "trainjob-controller.metadata" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ .kind }}
  name: {{ .name }}
subjects:
- kind: ServiceAccount
  name: {{ .serviceAccount | default .root.Values.serviceAccount.name }}
  namespace: {{ .root.Release.Namespace | quote }}
{{- end -}}

{{/*
The runtimes to install, as a YAML map from name to path in files/.
*/}}
{{- define "trainjob-controller.runtimes" -}}
{{- $all := dict -}}
{{- range $path, $_ := .Files.Glob "files/runtimes/*.yaml" -}}
  {{- $_ := set $all ($.Files.Get $path | fromYaml).metadata.name $path -}}
{{- end -}}
{{- range .Values.runtimes.names | default (keys $all) }}
  {{- if not (hasKey $all .) }}
    {{- fail (printf "runtimes.names: unknown runtime %q: must be one of %s" . (keys $all | sortAlpha | join ", ")) }}
  {{- end }}
{{ . }}: {{ get $all . }}
{{- end }}
{{- end -}}

{{/*
"true" if the controller runs the progress server, and "" otherwise. By default, it does if it runs the webhook.
*/}}
{{- define "trainjob-controller.runsProgressServer" -}}
{{- if and .Values.webhook.enabled (ne (toString .Values.progress.enabled) "false") }}true{{ end -}}
{{- end -}}
