apiVersion: apps/v1
kind: Deployment
metadata:
  name: trainjob-history
  namespace: trainjob-system
  labels:
    app.kubernetes.io/name: trainjob-history
spec:
  # More than one replica requires PostgreSQL. See docs/reference/history.md#options.
  replicas: 1
  revisionHistoryLimit: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: trainjob-history
  strategy:
    type: Recreate # Only one pod can use the volume at a time.
  template:
    metadata:
      labels:
        app.kubernetes.io/name: trainjob-history
    spec:
      serviceAccountName: trainjob-history
      automountServiceAccountToken: true
      terminationGracePeriodSeconds: 30
      nodeSelector:
        kubernetes.io/os: linux
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: history
        # Set your registry with `images:` in a kustomization.
        image: trainjob-history:v0.1.0
        imagePullPolicy: IfNotPresent
        args:
        - --logging-format=json
        - --database=/data/history.db
        - --retention-size=2Gi
        env:
        - name: GOMEMLIMIT
          value: 460MiB
        # The root file system is read-only. Large sorts, backups and restores need temporary files.
        - name: TMPDIR
          value: /data
        ports:
        - name: health
          containerPort: 8080
        - name: metrics
          containerPort: 8444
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
        resources:
          requests:
            cpu: 50m
            memory: 128Mi
          limits:
            cpu: "1"
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          privileged: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - name: data
          mountPath: /data
      volumes:
      - name: data
        persistentVolumeClaim:
          claimName: trainjob-history
