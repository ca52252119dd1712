{{- /* Checks that values.schema.json cannot express. */ -}}

{{- if and .Values.progress.enabled (not .Values.webhook.enabled) }}
  {{- fail "progress.enabled requires webhook.enabled, because the progress server uses the webhook's certificate" }}
{{- end }}

{{- /* Other resources in the chart depend on these flags. */}}
{{- $reserved := dict
  "--webhook" "use webhook.enabled"
  "--webhook-cert-dir" "use webhook.certManager.enabled"
  "--progress-server" "use progress.enabled"
  "--bind-address" "remove it"
  "--metrics-secure" "remove it"
  "--metrics-bind-address" "remove it"
  "--webhook-bind-address" "remove it"
  "--progress-bind-address" "remove it"
  "--leader-elect-resource-name" "remove it"
  "--leader-elect-resource-namespace" "remove it" }}
{{- range $i, $arg := .Values.extraArgs }}
  {{- with get $reserved (splitList "=" $arg | first) }}
    {{- fail (printf "extraArgs[%d]: %q is managed by the chart: %s" $i $arg .) }}
  {{- end }}
{{- end }}

{{- /* lookup returns nothing under helm template. */}}
{{- if and .Release.IsInstall (lookup "admissionregistration.k8s.io/v1" "ValidatingWebhookConfiguration" "" "validator.trainer.kubeflow.org") }}
  {{- fail (printf "Kubeflow Trainer is installed: found ValidatingWebhookConfiguration validator.trainer.kubeflow.org. Stop Trainer and delete its webhooks first: see %s/blob/main/docs/admin/migration.md" .Chart.Home) }}
{{- end }}
