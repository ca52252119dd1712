apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
failCgroupV1: false
cgroupDriver: cgroupfs
cgroupRoot: /{{.CgroupParent}}/{{.Name}}
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
clusterDNS: ["{{.Gateway}}"]
clusterDomain: cluster.local
resolvConf: {{.Dir}}/resolv.conf
failSwapOn: false
oomScoreAdj: 0
shutdownGracePeriod: 45s
shutdownGracePeriodCriticalPods: 15s
syncFrequency: 10s
authentication:
  anonymous: {enabled: false}
  webhook: {enabled: true}
  x509: {clientCAFile: {{.CA}}}
authorization: {mode: Webhook}
# Use low eviction thresholds, because the nodes share the host's disk.
evictionHard: {memory.available: 100Mi, nodefs.available: 1%, nodefs.inodesFree: 1%, imagefs.available: 1%, imagefs.inodesFree: 1%}
imageGCHighThresholdPercent: 100
imageGCLowThresholdPercent: 99
