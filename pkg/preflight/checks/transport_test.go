package checks

import (
	"cmp"
	"strings"
	"testing"

	"github.com/trainjob/controller/pkg/preflight/report"
)

func TestTransport(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		log       string
		transport string
		warning   string
	}{
		"InfiniBand": {log: `'Using network IB'`, transport: "IB"},
		"sockets":    {log: `'Using network Socket'`, transport: "Socket", warning: "RDMANotUsed"},
		"EFA":        {log: `'NET/OFI Selected Provider is efa' 'Using network AWS Libfabric'`, transport: "AWS Libfabric/efa"},
		"Libfabric over TCP": {
			log:       `'NET/OFI Selected provider is tcp, fabric is 10.0.0.0/8' 'Using network Libfabric'`,
			transport: "Libfabric/tcp",
			warning:   "RDMANotUsed",
		},
		"the plugin fails after it selects EFA": {
			log:       `'NET/OFI Selected provider is efa' 'Using network Socket'`,
			transport: "Socket",
			warning:   "RDMANotUsed",
		},
		"not logged": {transport: "unknown", warning: "NCCLTransportUnknown"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			port := freePorts(t)
			pod := func(index int) Config {
				config := newPodConfig(t, append(jobEnv(port, "2", index), "NCCL_DEBUG=WARN"),
					`[ "$NCCL_DEBUG" != INFO ] || printf 'pod:7:7 [0] NCCL INFO %s\n' `+tc.log)
				config.Backend = "nccl"
				return config
			}

			config := pod(1)
			writeFile(t, config.Root+"/dev/infiniband/uverbs0", "")
			withRDMA := startChecks(t.Context(), t, config)
			withoutRDMA := startChecks(t.Context(), t, pod(0))

			expectExitCode(t, withoutRDMA(), report.ExitPass, report.Pass)
			got := withRDMA()
			want := cmp.Or(tc.warning, report.ReasonPassed)
			if got.ExitCode != report.ExitPass || got.Reason != want || !strings.Contains(got.Message, "NCCL transport "+tc.transport+";") {
				t.Errorf("expected reason %s and transport %s, got:\n%s", want, tc.transport, got.Text())
			}
		})
	}
}
