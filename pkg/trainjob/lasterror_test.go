package trainjob

import (
	"strings"
	"testing"
)

func TestLastError(t *testing.T) {
	// An abridged error report from torchrun 2.13, up to the traceback of the worker that failed first.
	const report = `Traceback (most recent call last):
  File "/usr/local/lib/python3.12/site-packages/torch/distributed/launcher/api.py", line 383, in launch_agent
    raise ChildFailedError(
` + "torch.distributed.elastic.multiprocessing.errors.ChildFailedError: " + `
============================================================
train.py FAILED
------------------------------------------------------------
Root Cause (first observed failure):
[0]:
  rank      : 1 (local_rank: 0)
  traceback : `
	const noTraceback = "To enable traceback see: https://pytorch.org/docs/stable/elastic/errors.html\n======"
	for name, tc := range map[string]struct{ message, want string }{
		"exception with @record": {
			message: "[rank3]: RuntimeError: Connection closed by peer\n" + report + "Traceback (most recent call last):\n  ValueError: bad batch\n  \n======",
			want:    "ValueError: bad batch",
		},
		"exception without @record": {
			message: "[rank1]:     raise ValueError(\"bad batch\")\n[rank1]: ValueError: bad batch\n" + report + noTraceback,
			want:    "ValueError: bad batch",
		},
		"exception with several lines": {
			message: "torch.AcceleratorError: CUDA error: device-side assert triggered\nFor debugging consider passing CUDA_LAUNCH_BLOCKING=1",
			want:    "torch.AcceleratorError: CUDA error: device-side assert triggered",
		},
		"signal after a handled exception": {
			message: "OSError: retrying\n" + report + "Signal 9 (SIGKILL) received by PID 12\n======",
			want:    "Signal 9 (SIGKILL) received by PID 12",
		},
		"only the report": {message: report + noTraceback},
	} {
		t.Run(name, func(t *testing.T) {
			if got := LastError(tc.message); got != tc.want {
				t.Errorf("LastError() = %q, want %q", got, tc.want)
			}
		})
	}
}

func TestErrorLine(t *testing.T) {
	const rootCause = "Root Cause (first observed failure):"
	const missing = "can't open file '/tmp/trian.py': [Errno 2] No such file or directory"
	// An abridged error report from torchrun 2.13 with two workers.
	const report = `/tmp/trian.py FAILED
------------------------------------------------------------
Failures:
[1]:
  rank      : 1 (local_rank: 1)
  exitcode  : -15 (pid: 20)
  traceback : Signal 15 (SIGTERM) received by PID 20
------------------------------------------------------------
Root Cause (first observed failure):
[0]:
  rank      : 0 (local_rank: 0)
  exitcode  : 2 (pid: 19)
  traceback : To enable traceback see: https://pytorch.org/docs/stable/elastic/errors.html
============================================================`
	for message, want := range map[string]string{
		"/usr/local/bin/python: " + missing + "\n" + report: missing,
		report: "a worker process exited with code 2; see the pod's log for the error",
		// torchrun compares whole seconds, so it can choose a worker that it has stopped itself.
		strings.NewReplacer("Failures:", rootCause, rootCause, "Failures:").Replace(report): "a worker process exited with code 2; " +
			"see the pod's log for the error",
		`trainjob-hook/v1 {"kind": "Exception"}` + "\nAssertionError\nKeyError: handled": "AssertionError",
	} {
		if got := ErrorLine(message); got != want {
			t.Errorf("ErrorLine() = %q, want %q", got, want)
		}
	}
}
