# Allows progress reports in addition to the base NetworkPolicy. The rule has no peers, because
# no selector matches a training pod with hostNetwork. The server authenticates each report.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trainjob-controller-progress
  namespace: trainjob-system
  labels:
    app.kubernetes.io/name: trainjob-controller
    app.kubernetes.io/component: progress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: trainjob-controller
  policyTypes: [Ingress]
  ingress:
  - ports:
    - port: 9444
      protocol: TCP
