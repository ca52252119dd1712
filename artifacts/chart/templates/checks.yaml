{{- /* What no schema of the values can say. */ -}}
{{- if and .Values.runtimes.install .Release.IsInstall -}}
{{- fail "runtimes.install: true at the first installation: the kinds and the webhook that judges runtimes are not there yet. Install with runtimes.install=false, then run helm upgrade with runtimes.install=true and the same other values" -}}
{{- end -}}
{{- if and .Values.progress.install (eq .Values.webhook.certificates "none") -}}
{{- fail "progress.install: true with webhook.certificates: none: reports of progress are taken with the webhook's certificate. Set webhook.certificates to own or cert-manager, or leave progress.install out" -}}
{{- end -}}
{{- range $i, $arg := .Values.args -}}
{{- range list "webhook" "webhook-cert-dir" "preflight-quarantine" "progress-server" "progress-bind-address" "leader-elect-resource-namespace" "bind-address" "webhook-bind-address" -}}
{{- if or (eq $arg (printf "--%s" .)) (hasPrefix (printf "--%s=" .) $arg) -}}
{{- fail (printf "args[%d]: %q: other objects of the chart depend on --%s. Leave it out; webhook.certificates, preflightQuarantine and progress.install choose what can be chosen" $i $arg .) -}}
{{- end -}}
{{- end -}}
{{- end -}}
