{{- if .Values.history.enabled }}
{{- with .Values.history }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: trainjob-history
  namespace: {{ $.Release.Namespace | quote }}
  {{- include "trainjob-controller.metadata" (dict "root" $ "app" "trainjob-history") | nindent 2 }}
spec:
  replicas: 1
  revisionHistoryLimit: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: trainjob-history
  strategy:
    type: Recreate
  template:
    metadata:
      {{- include "trainjob-controller.metadata" (dict "root" $ "app" "trainjob-history" "labels" .podLabels "annotations" .podAnnotations) | nindent 6 }}
    spec:
      serviceAccountName: {{ .serviceAccount.name }}
      automountServiceAccountToken: true
      terminationGracePeriodSeconds: 30
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- include "trainjob-controller.podSettings" (dict "root" $ "values" .) | trim | nindent 6 }}
      containers:
      - name: history
        image: {{ include "trainjob-controller.image" (dict "root" $ "image" .image "name" "trainjob-history") | quote }}
        imagePullPolicy: {{ .image.pullPolicy }}
        args:
        - --logging-format=json
        - --database=/data/history.db
        - --retention-size={{ kindIs "invalid" .retentionSize | ternary (include "trainjob-controller.half" .persistence.size) .retentionSize }}
        {{- with .logLines }}
        - --log-lines={{ . }}
        {{- end }}
        {{- with .logURL }}
        - {{ printf "--log-url=%s" . | quote }}
        {{- end }}
        {{- if .tlsSecretName }}
        - --web-bind-address=:8443
        - --web-cert-dir=/tls
        {{- end }}
        {{- with .extraArgs }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        env:
        {{- include "trainjob-controller.goMemLimit" . | nindent 8 }}
        - name: TMPDIR
          value: /data
        {{- with .extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - name: health
          containerPort: 8080
        - name: metrics
          containerPort: 8444
        {{- if .tlsSecretName }}
        - name: web
          containerPort: 8443
        {{- end }}
        livenessProbe:
          httpGet:
            path: /healthz
            port: health
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
        readinessProbe:
          httpGet:
            path: /readyz
            port: health
          periodSeconds: 5
          timeoutSeconds: 5
          failureThreshold: 2
        {{- with .resources }}
        resources:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- with .securityContext }}
        securityContext:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - name: data
          mountPath: /data
        {{- if .tlsSecretName }}
        - name: tls
          mountPath: /tls
          readOnly: true
        {{- end }}
        {{- with .extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- if .oauth2Proxy.secretName }}
      {{- if not .tlsSecretName }}{{ fail "history.oauth2Proxy.secretName requires history.tlsSecretName, which enables authentication" }}{{ end }}
      {{- /* See artifacts/history/components/oauth2-proxy for the reasons for these settings. */}}
      - name: oauth2-proxy
        image: {{ .oauth2Proxy.image | quote }}
        args:
        - --http-address=:4180
        - --provider=oidc
        - --code-challenge-method=S256
        - --skip-provider-button
        - --email-domain=*
        - --pass-authorization-header
        - --pass-basic-auth=false
        - --cookie-refresh=2m
        - --cookie-samesite=lax
        - --upstream=https://127.0.0.1:8443
        - --ssl-upstream-insecure-skip-verify
        envFrom:
        - secretRef:
            name: {{ .oauth2Proxy.secretName }}
        ports:
        - name: login
          containerPort: 4180
        readinessProbe:
          httpGet:
            path: /ping
            port: login
        {{- with .oauth2Proxy.resources }}
        resources:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- with .securityContext }}
        securityContext:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        volumeMounts:
        - name: no-token
          mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          readOnly: true
      {{- end }}
      volumes:
      - name: data
        persistentVolumeClaim:
          claimName: {{ .persistence.existingClaim | default "trainjob-history" }}
      {{- with .tlsSecretName }}
      - name: tls
        secret:
          secretName: {{ . }}
      {{- end }}
      {{- if .oauth2Proxy.secretName }}
      - name: no-token
        emptyDir: {}
      {{- end }}
      {{- with .extraVolumes }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
{{- end }}
{{- end }}
