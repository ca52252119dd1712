# Restricts ingress to the controller. Egress is not restricted: the controller connects only to the
# API server, whose address depends on the cluster. See docs/reference/installation.md#restrict-egress for an egress policy.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trainjob-controller
  namespace: trainjob-system
  labels:
    app.kubernetes.io/name: trainjob-controller
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: trainjob-controller
  policyTypes: [Ingress]
  ingress:
  # Allow any pod to connect to the metrics port, which requires authorization.
  # The kubelet's probes are always allowed.
  - ports:
    - port: metrics
      protocol: TCP
    from:
    - namespaceSelector: {}
