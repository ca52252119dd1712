# Scrapes every replica through the headless Service, and sets job="trainjob-controller", which the
# alerts and the dashboard select on. It must be in the same namespace as the Service.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: trainjob-controller
  namespace: trainjob-system
  labels:
    app.kubernetes.io/name: trainjob-controller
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
    interval: 30s
    scrapeTimeout: 10s
