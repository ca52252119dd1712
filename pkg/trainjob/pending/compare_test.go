package pending

import (
	"fmt"
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/util/textutil"
)

func TestIsSameBlocker(t *testing.T) {
	sandbox := func(id string) string {
		return `failed to setup network for sandbox "` + strings.Repeat(id, 32) + `": no IP addresses`
	}
	for name, tc := range map[string]struct {
		a, b trainer.Blocker
		want bool
	}{
		"new sandbox":         {a: trainer.Blocker{Message: sandbox("3f")}, b: trainer.Blocker{Message: sandbox("a7")}, want: true},
		"new rejected pod":    {a: trainer.Blocker{Message: "Pod/a-0-x7k2p denied"}, b: trainer.Blocker{Message: "Pod/a-12-rp6bh denied"}, want: true},
		"new source port":     {a: trainer.Blocker{Message: "udp a:41002->b:53"}, b: trainer.Blocker{Message: "udp a:5310->b:53"}, want: true},
		"another server":      {a: trainer.Blocker{Message: "dial 10.0.0.7:443"}, b: trainer.Blocker{Message: "dial 10.0.1.12:443"}, want: true},
		"new time":            {a: trainer.Blocker{Message: "time=09:19:12Z"}, b: trainer.Blocker{Message: "time=09:20:41Z"}, want: true},
		"more precise time":   {a: trainer.Blocker{Message: "T09:19:12.52Z"}, b: trainer.Blocker{Message: "T09:20:41.907113Z"}, want: true},
		"another IPv6 server": {a: trainer.Blocker{Message: "dial [fd00::a]:443"}, b: trainer.Blocker{Message: "dial [fd00:1::3b2]:443"}, want: true},
		"another claim":       {a: trainer.Blocker{Message: `claim "data-1" not found`}, b: trainer.Blocker{Message: `claim "data-2" not found`}},
		"cause after numbers": {a: trainer.Blocker{Message: "[1 2 [...] 8 9]: no address"}, b: trainer.Blocker{Message: "[1 2 [...] 8 9]: denied"}},
		"longer message":      {a: trainer.Blocker{Message: "denied"}, b: trainer.Blocker{Message: "denied: no label"}},
		"new request ID": {
			a:    trainer.Blocker{Message: "request id: 1d80f6e3-aaaa-4505-bbbb-7deb17431293"},
			b:    trainer.Blocker{Message: "request id: 5d0c6a1e-7b3f-4c29-9e84-a1f2b3c4d5e6"},
			want: true,
		},
		"replaced pod":      {a: trainer.Blocker{Name: "a-0-x7k2p"}, b: trainer.Blocker{Name: "a-0-rp6bh"}},
		"different message": {a: trainer.Blocker{Message: `secret "hf-token" not found`}, b: trainer.Blocker{Message: `secret "hf-login" not found`}},
	} {
		t.Run(name, func(t *testing.T) { expectEqual(t, "isSameBlocker", tc.want, isSameBlocker(&tc.a, &tc.b)) })
	}
}

// The padding moves both ends of the omitted middle through the IDs and the addresses.
func TestIsSameBlockerWithOmittedMiddle(t *testing.T) {
	for padding := range 600 {
		blocker := func(id, address, cause string) *trainer.Blocker {
			pad := strings.Repeat("x", padding)
			details := fmt.Sprintf("sandbox %q at %s", strings.Repeat(id, 32), address)
			message := fmt.Sprintf("failed %s: %s: %s: %s: %s %s", pad, details, strings.Repeat("option ", 40), details, pad, cause)

			return &trainer.Blocker{Message: `Pod "p" is blocked: ` + textutil.TruncateMiddle(message) + ". Check the pod's events"}
		}

		first := blocker("3f", "10.0.0.7", "i/o timeout")
		if retry := blocker("a7", "10.128.211.130", "i/o timeout"); !isSameBlocker(first, retry) || !isSameBlocker(retry, first) {
			t.Fatalf("Got different blockers for a retry:\n%s\n%s", first.Message, retry.Message)
		}
		if other := blocker("3f", "10.0.0.7", "no route to host"); isSameBlocker(first, other) {
			t.Fatalf("Got the same blocker for another cause:\n%s\n%s", first.Message, other.Message)
		}
	}
}
