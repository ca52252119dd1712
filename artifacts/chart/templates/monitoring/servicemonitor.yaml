{{- if .Values.monitoring.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: trainjob-controller
  namespace: {{ .Release.Namespace | quote }}
  {{- include "trainjob-controller.metadata" (dict "root" . "labels" .Values.monitoring.serviceMonitor.labels) | nindent 2 }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      app.kubernetes.io/name: trainjob-controller
      app.kubernetes.io/component: metrics
  endpoints:
  - port: metrics
    path: /metrics
    scheme: https
    bearerTokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token
    tlsConfig:
      # The certificate is self-signed.
      insecureSkipVerify: true
    interval: {{ .Values.monitoring.serviceMonitor.interval }}
    scrapeTimeout: {{ .Values.monitoring.serviceMonitor.scrapeTimeout }}
{{- end }}
