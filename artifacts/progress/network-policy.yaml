# Training pods report from any namespace. It adds to the policy of the Deployment.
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
    from:
    - namespaceSelector: {}
