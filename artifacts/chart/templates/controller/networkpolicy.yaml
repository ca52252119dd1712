{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trainjob-controller
  namespace: {{ .Release.Namespace | quote }}
  {{- include "trainjob-controller.metadata" (dict "root" .) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: trainjob-controller
  policyTypes:
  - Ingress
  {{- with .Values.networkPolicy.egress }}
  - Egress
  egress:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  ingress:
  {{- with .Values.networkPolicy.metricsFrom }}
  - ports:
    - port: metrics
      protocol: TCP
    from:
      {{- toYaml . | nindent 6 }}
  {{- end }}
  {{- if .Values.webhook.enabled }}
  # The API server connects from outside the pod network.
  - ports:
    - port: webhook
      protocol: TCP
    {{- with .Values.networkPolicy.webhookFrom }}
    from:
      {{- toYaml . | nindent 6 }}
    {{- end }}
  {{- end }}
{{- end }}
