package recovery

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/trainjob/controller/test/builders"
)

// reported terminates a pod with a result that the worker hook wrote at the second failed.
func reported(header string, failed, exited int) builders.PodOption {
	message := fmt.Sprintf("trainjob-hook/v1 {%s, \"time\": %d}\ntext", header, timeAt(failed).Unix())
	return exitedWith(corev1.ContainerStateTerminated{ExitCode: 1, FinishedAt: timeAt(exited), Message: message})
}

func TestWorkerHookResults(t *testing.T) {
	const (
		exception  = `"kind": "Exception", "processRank": 3`
		peerError  = `"kind": "PeerError", "processRank": 0`
		hangInPod1 = `"kind": "Hang", "processRank": 3, "podRank": 1`
	)
	runCases(t, map[string]testCase{
		"an exception in a pod that the Job deletes after a peer error": {
			now:  130,
			opts: with(failedAt(103), pod("p0", reported(peerError, 100, 102)), pod("p1", deleted(103), reported(exception, 100, 125))),
			want: "Restart Error/Error p1 counted",
		},
		"a hang in a pod that cannot report it": {
			now:  130,
			opts: with(failedAt(103), pod("p0", reported(hangInPod1, 100, 102)), pod("p1", deleted(103), exited(137, 125))),
			want: "Restart Stall/NoProgress p1 counted",
		},
		"a hang without a suspect": {
			now:  130,
			opts: with(failedAt(103), pod("p0", reported(`"kind": "Hang"`, 100, 102)), pod("p1", deleted(103), exited(137, 125))),
			want: "Restart Stall/NoProgress counted",
		},
		"an eviction explains a hang": {
			now:  130,
			opts: with(failedAt(103), pod("p0", reported(hangInPod1, 100, 102)), pod("p1", evicted(60), exited(137, 90))),
			want: "Restart Disruption/Evicted p1",
		},
	})
}
