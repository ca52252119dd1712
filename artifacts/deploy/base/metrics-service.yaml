apiVersion: v1
kind: Service
metadata:
  name: trainjob-controller-metrics
  namespace: trainjob-system
  labels:
    app.kubernetes.io/name: trainjob-controller
    app.kubernetes.io/component: metrics
spec:
  # Headless, because each replica has its own metrics and is scraped separately.
  clusterIP: None
  selector:
    app.kubernetes.io/name: trainjob-controller
  ports:
  - name: metrics
    port: 8443
    targetPort: metrics
