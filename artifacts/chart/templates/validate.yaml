{{- /* Checks that values.schema.json cannot express. */ -}}

{{- if and .Values.progress.enabled (not .Values.webhook.enabled) }}
  {{- fail "progress.enabled requires webhook.enabled, because the progress server uses the webhook's certificate" }}
{{- end }}

{{- if ne (values .Values.ports | toStrings | uniq | len) 4 }}
  {{- fail (printf "ports must be distinct, got %s" (toJson .Values.ports)) }}
{{- end }}

{{- /* Other resources in the chart depend on these flags. */}}
{{- $reserved := dict
  "--webhook" "use webhook.enabled"
  "--webhook-cert-dir" "use webhook.certManager.enabled"
  "--progress-server" "use progress.enabled"
  "--metrics-secure" "remove it"
  "--bind-address" "use ports.health"
  "--metrics-bind-address" "use ports.metrics"
  "--webhook-bind-address" "use ports.webhook"
  "--progress-bind-address" "use ports.progress"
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
