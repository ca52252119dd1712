apiVersion: v1
kind: Service
metadata:
  name: trainjob-history
  namespace: trainjob-system
  labels:
    app.kubernetes.io/name: trainjob-history
spec:
  selector:
    app.kubernetes.io/name: trainjob-history
  ports:
  - name: metrics
    port: 8444
    targetPort: metrics
