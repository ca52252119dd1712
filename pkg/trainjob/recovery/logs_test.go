package recovery

import (
	"testing"

	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

func TestCauseInLogs(t *testing.T) {
	const (
		peerError = "NCCL error: remote process exited or there was a network error"
		ownError  = "CUDA error: misaligned address"
	)
	aborted := exited(134, 100)
	allAborted := with(pod("p0", aborted), pod("p1", aborted), pod("p2", aborted), pod("p3", aborted), failedAt(101))

	for name, tc := range map[string]struct {
		opts []option
		// logs holds the log of each pod that becomes the root cause, in order.
		logs []string
		want string
	}{
		"the first pod has the error": {
			opts: allAborted, logs: []string{ownError}, want: "Restart Error/Error p0 counted",
		},
		"the second pod has the error": {
			opts: allAborted, logs: []string{peerError, ownError}, want: "Restart Error/Error p1 counted",
		},
		"the fourth log is not read": {
			opts: allAborted, logs: []string{peerError, peerError, peerError}, want: "Restart Error/PeerFailed p2 counted",
		},
		"a pod that the Job has stopped is no suspect": {
			opts: with(pod("p0", aborted), pod("p1", deleted(101), exited(143, 102)), failedAt(101)),
			logs: []string{peerError},
			want: "Restart Error/PeerFailed p0 counted",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(tc.opts...)
			in := w.input(110)
			for _, log := range tc.logs {
				logError := podinfo.FindLogError(Decide(in).LastFailure, log)
				if logError == nil {
					t.Fatalf("The root cause does not use the log %q", log)
				}
				in.LogErrors = append(in.LogErrors, logError)
			}

			d := Decide(in)
			expect(t, "decision", tc.want, describe(w, d))
			expect(t, "message", tc.logs[len(tc.logs)-1], d.LastFailure.Message)
		})
	}
}
