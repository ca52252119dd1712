{{- if include "trainjob-controller.runsProgressServer" . }}
apiVersion: v1
kind: Service
metadata:
  name: trainjob-controller-progress
  namespace: {{ .Release.Namespace | quote }}
  {{- include "trainjob-controller.metadata" (dict "root" . "labels" (dict "app.kubernetes.io/component" "progress")) | nindent 2 }}
spec:
  selector:
    app.kubernetes.io/name: trainjob-controller
  ports:
  - name: progress
    port: 443
    targetPort: {{ .Values.ports.progress }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trainjob-controller-progress
  namespace: {{ .Release.Namespace | quote }}
  {{- include "trainjob-controller.metadata" (dict "root" . "labels" (dict "app.kubernetes.io/component" "progress")) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: trainjob-controller
  policyTypes: [Ingress]
  ingress:
  - ports:
    - port: {{ .Values.ports.progress }}
      protocol: TCP
{{- end }}
{{- end }}
