// Package nodes runs two real nodes on the local machine and joins them to a control plane from package cluster.
// Each node runs a kubelet, containerd, runc and kube-proxy, and the cluster has a pod network and
// DNS. Pods run as real containers, so tests can rely on DNS names, ports, signals and exit codes.
//
// The package can also shut down, kill, restart and disconnect nodes. Like package cluster, it must not
// depend on TrainJobs.
//
// # Isolation
//
// The cluster runs in an Environment: a dedicated set of network, PID and mount namespaces. This
// requires Linux and root. Call Enter at the start of main or TestMain. It re-executes the binary
// inside the namespaces and calls the work callback there:
//
//	func TestMain(m *testing.M) {
//		os.Exit(nodes.Enter(prepare, func(e nodes.Environment) int { ...; return m.Run() }))
//	}
//
// The environment has only a loopback interface and the bridge that connects the nodes, with no
// external network. Download and build everything in prepare, which runs on the host.
//
// The network uses IPv4, unless the environment variable TRAINJOB_IP_FAMILIES is "IPv6",
// "IPv4,IPv6" or "IPv6,IPv4".
//
// When the binary exits for any reason, the kernel kills every process in the environment. A cleanup process
// on the host then removes the cgroups and the working directory.
//
//	host   Enter ── cleanup (waits for init to exit, then cleans up)
//	          └── init (PID 1 of the environment)
//	                 └── work callback: etcd, kube-apiserver, ..., CoreDNS
//	                        ├── n1 (PID 1 of a node): containerd, kubelet, kube-proxy
//	                        └── n2
package nodes
