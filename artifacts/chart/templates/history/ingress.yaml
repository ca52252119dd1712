{{- if and .Values.history.enabled .Values.history.ingress.host }}
{{- if not .Values.history.oauth2Proxy.secretName }}
  {{- fail "history.ingress.host requires history.oauth2Proxy.secretName, because a browser needs a login to use the UI" }}
{{- end }}
{{- with .Values.history.ingress }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: trainjob-history
  namespace: {{ $.Release.Namespace | quote }}
  {{- include "trainjob-controller.metadata" (dict "root" $ "app" "trainjob-history" "annotations" .annotations) | nindent 2 }}
spec:
  {{- with .className }}
  ingressClassName: {{ . | quote }}
  {{- end }}
  tls:
  - hosts:
    - {{ .host | quote }}
    {{- with .tlsSecretName }}
    secretName: {{ . | quote }}
    {{- end }}
  rules:
  - host: {{ .host | quote }}
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service:
            name: trainjob-history
            port:
              name: login
{{- end }}
{{- end }}
