apiVersion: apps/v1
kind: Deployment
metadata:
  name: trainjob-controller
  namespace: trainjob-system
spec:
  replicas: 2
  template:
    spec:
      # On different nodes and in different zones wherever there are two. Where there is
      # one node, two replicas on it still survive a crash of one. Only replicas of the same
      # revision count: the old ones of a rollout would let both new ones come to one node.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              matchLabelKeys: [pod-template-hash]
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: trainjob-controller
          - weight: 50
            podAffinityTerm:
              topologyKey: topology.kubernetes.io/zone
              matchLabelKeys: [pod-template-hash]
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: trainjob-controller
