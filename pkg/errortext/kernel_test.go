package errortext

import "testing"

func TestKernelAssertion(t *testing.T) {
	report := func(condition string) string {
		return "Loss.cu:250: kernel: block: [0,0,0], thread: [3,0,0] Assertion `" + condition + "` failed."
	}
	const nested = "probability tensor contains either `inf`, `nan` or element < 0"

	for name, tc := range map[string]struct{ log, want string }{
		"no assertion":              {log: "Assertion failed"},
		"backquotes in a condition": {log: report(nested), want: nested},
		"two lines":                 {log: report("t >= 0") + "\n" + report("i < n"), want: "t >= 0"},
		"two processes in one line": {log: report("t >= 0") + report("i < n"), want: "t >= 0"},
	} {
		if got := KernelAssertion(tc.log); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
