# helm test: asks a controller whether it is ready, which it is when it sees all it watches
# and its webhook answers to whom the webhook configurations tell to trust it.
apiVersion: v1
kind: Pod
metadata:
  name: trainjob-controller-test
  namespace: {{ .Release.Namespace | quote }}
  labels:
    # Another name than the controller's, whose Services must not choose this pod.
    app.kubernetes.io/name: trainjob-controller-test
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
{{- with .Values.imagePullSecrets }}
  imagePullSecrets:
{{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
  tolerations:
{{- toYaml . | nindent 2 }}
{{- end }}
  nodeSelector:
    kubernetes.io/os: linux
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    seccompProfile:
      type: RuntimeDefault
  containers:
  - name: ready
    image: {{ include "trainjob-controller.image" . | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    args:
    - ready
    - --url=http://trainjob-controller-metrics.{{ .Release.Namespace }}.svc:8080/readyz
    - --timeout=2m
    resources:
      requests: {cpu: 10m, memory: 32Mi}
      limits: {memory: 64Mi}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop: [ALL]
