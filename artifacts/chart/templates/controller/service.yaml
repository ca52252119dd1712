apiVersion: v1
kind: Service
metadata:
  name: trainjob-controller-metrics
  namespace: {{ .Release.Namespace | quote }}
  {{- include "trainjob-controller.metadata" (dict "root" . "labels" (dict "app.kubernetes.io/component" "metrics")) | nindent 2 }}
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: trainjob-controller
  ports:
  - name: metrics
    port: {{ .Values.ports.metrics }}
    targetPort: metrics
