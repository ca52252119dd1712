{{- if .Values.history.enabled }}
apiVersion: v1
kind: Service
metadata:
  name: trainjob-history
  namespace: {{ .Release.Namespace | quote }}
  {{- include "trainjob-controller.metadata" (dict "root" . "app" "trainjob-history") | nindent 2 }}
spec:
  selector:
    app.kubernetes.io/name: trainjob-history
  ports:
  - name: metrics
    port: 8444
    targetPort: metrics
  {{- if .Values.history.tlsSecretName }}
  - name: web
    port: 443
    targetPort: web
  {{- end }}
  {{- if .Values.history.oauth2Proxy.secretName }}
  - name: login
    port: 80
    targetPort: login
  {{- end }}
{{- end }}
