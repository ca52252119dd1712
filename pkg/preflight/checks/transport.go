package checks

import (
	"regexp"
	"strings"

	"github.com/trainjob/controller/pkg/preflight/report"
)

const (
	// rdmaDeviceFiles are added to a container that requests InfiniBand, RoCE or EFA devices.
	// Unlike the names of those resources, they are the same in every cluster.
	rdmaDeviceFiles = "/dev/infiniband/uverbs*"

	transportUnknown = "unknown"
)

// ncclLogEnv makes NCCL log its transport, for which it has no API.
var ncclLogEnv = []string{"NCCL_DEBUG=INFO", "NCCL_DEBUG_SUBSYS=INIT,BOOTSTRAP,ENV", "NCCL_DEBUG_FILE=/dev/stdout"}

var (
	ncclNetworkRE       = regexp.MustCompile(`NCCL INFO Using network ([\w .-]{1,40})`)
	libfabricProviderRE = regexp.MustCompile(`NET/OFI Selected [Pp]rovider is (\w{1,20})`)
	socketTransportRE   = regexp.MustCompile(`^Socket$|/(tcp|sockets)$`)
)

// parseTransport returns the network transport in NCCL's log, such as Socket, IB or Libfabric/efa.
func parseTransport(log string) string {
	network := strings.TrimSpace(firstMatch(ncclNetworkRE, log))
	if network == "" {
		return transportUnknown
	}

	// The Libfabric plugin keeps its name when it falls back to TCP.
	provider := firstMatch(libfabricProviderRE, log)
	isLibfabric := strings.Contains(network, "Libfabric") || network == "OFI"
	if isLibfabric && provider != "" {
		return network + "/" + provider
	}

	return network
}

// checkTransport turns a passed all-reduce into a warning if it may not have used the container's
// RDMA devices.
func (c *checker) checkTransport(res report.Result) report.Result {
	if res.Status != report.StatusPass || c.countFiles(rdmaDeviceFiles) == 0 {
		return res
	}

	metrics := res.Metrics
	switch {
	case metrics.Transport == transportUnknown:
		res = warn(report.ScopeJob, "NCCLTransportUnknown", "the container has RDMA devices, but NCCL did not log whether it uses them",
			"to detect a slow transport, set PREFLIGHT_MIN_BUS_BANDWIDTH"+onContainer)
	case socketTransportRE.MatchString(metrics.Transport):
		res = warn(report.ScopeUnknown, "RDMANotUsed", "the container has RDMA devices, but NCCL uses the transport "+metrics.Transport,
			"use an image with libibverbs or your cloud's NCCL plugin, and check NCCL_NET, NCCL_IB_DISABLE and NCCL_IB_HCA")
	}
	res.Metrics = metrics

	return res
}
