package pending

import (
	"regexp"
	"strings"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// volatileRegexp matches the parts of a message that can change with every retry.
var volatileRegexp = regexp.MustCompile(strings.Join([]string{
	`\b[0-9]+[/ ]`,                     // A count, as in "0/3 nodes are available: 3 Insufficient cpu".
	`\b[0-9a-fA-F-]{32,}\b`,            // The ID of a sandbox or a request.
	`\d\d:\d\d:\d\d(\.\d+)?`,           // A time.
	`\d+(\.\d+){3}`,                    // An IPv4 address.
	`[0-9a-f]*(:[0-9a-f]*)+:[0-9a-f]+`, // An IPv6 address.
	`:[0-9]+->`,                        // A source port.
	`(-[0-9]+)?-[bcdfghjklmnpqrstvwxz2456789]{5}\b`, // The index and the random suffix of a pod's name.
}, "|"))

// omissionRegexp matches the omitted middle of a long message, and the words beside it. Each can be
// a piece of an ID or an address, which volatileRegexp does not recognize.
var omissionRegexp = regexp.MustCompile(`\S{0,40} ?` + regexp.QuoteMeta(strings.TrimSpace(textutil.Omission)) + ` ?\S{0,40}`)

// isSameBlocker reports whether two blockers differ only in details that do not justify a status update.
func isSameBlocker(a, b *trainer.Blocker) bool {
	if a.Reason != b.Reason || a.Name != b.Name {
		return false
	}
	// The message can have a command with the name of the pod.
	if a.Reason == trainer.ReasonPodStuckTerminating {
		return a.Message == b.Message
	}

	// If a retry has a longer address, its message omits a little more of the start or the end.
	startA, endA := stableEnds(a.Message)
	startB, endB := stableEnds(b.Message)
	sameStart := strings.HasPrefix(startA, startB) || strings.HasPrefix(startB, startA)
	sameEnd := strings.HasSuffix(endA, endB) || strings.HasSuffix(endB, endA)

	return sameStart && sameEnd
}

// stableEnds returns the text before and after the omitted middle of a message, without the parts
// that change with every retry. If nothing is omitted, both results cover the whole message.
func stableEnds(message string) (start, end string) {
	parts := omissionRegexp.Split(volatileRegexp.ReplaceAllLiteralString(message, ""), -1)

	return parts[0], parts[len(parts)-1]
}
