{{/*
Modifies a bundled runtime to meet the restricted Pod Security Standard, and renders nothing. Takes the runtime.
The kustomize component artifacts/runtimes/components/restricted has the same effect, and explains the settings.
*/}}
{{- define "trainjob-controller.restrictRuntime" -}}
{{- $framework := get .metadata.labels "trainer.kubeflow.org/framework" -}}
{{- $user := dict "name" "USER" "value" "trainer" -}}
{{- range .spec.template.spec.replicatedJobs -}}
  {{- $pod := .template.spec.template.spec -}}
  {{- $container := first $pod.containers -}}
  {{- $env := $container.env | default list -}}

  {{- $_ := set $pod "securityContext" (dict
    "runAsNonRoot" true
    "runAsUser" 1000
    "runAsGroup" 1000
    "fsGroup" 1000
    "fsGroupChangePolicy" "OnRootMismatch"
    "seccompProfile" (dict "type" "RuntimeDefault")) -}}
  {{- $_ = set $container "securityContext" (dict "allowPrivilegeEscalation" false "capabilities" (dict "drop" (list "ALL"))) -}}

  {{- if eq $framework "torchtune" -}}
    {{- $_ = set $container "env" (concat $env (list (dict "name" "HOME" "value" "/tmp") $user)) -}}
  {{- else if not $.spec.mlPolicy.mpi -}}
    {{- $home := "/home/trainer" -}}
    {{- $pip := dict "name" "PIP_BREAK_SYSTEM_PACKAGES" "value" "1" -}}
    {{- $_ = set $pod "volumes" (append $pod.volumes (dict "name" "trainer-home" "emptyDir" dict)) -}}
    {{- $_ = set $container "volumeMounts" (append $container.volumeMounts (dict "name" "trainer-home" "mountPath" $home)) -}}
    {{- $_ = set $container "workingDir" $home -}}
    {{- $_ = set $container "env" (concat $env (list (dict "name" "HOME" "value" $home) $user $pip)) -}}
  {{- end -}}
{{- end -}}
{{- end -}}
