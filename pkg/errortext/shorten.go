package errortext

import (
	"regexp"
	"strings"

	"github.com/trainjob/controller/pkg/util/redact"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// maxMaskedBytes limits the cost of masking, because a tenant can create an Event of any size.
const maxMaskedBytes = 8192

// urlQueryRegexp matches the query of a URL, and captures the part before it. Punctuation after the
// URL is not part of the match.
var urlQueryRegexp = regexp.MustCompile(`(://[^\s"?]+)\?[^\s"]*[^\s"'\\:,.)]`)

// Shorten returns another component's error, such as a kubelet's, as one line of at most
// textutil.MaxMessageBytes. Like textutil.TruncateMiddle, it keeps the start and the end.
//
// Such an error can quote mount options or the signed URL of an image layer, so Shorten masks
// secrets on a best-effort basis. A signature has no fixed name and changes with every retry, so
// it omits the queries of URLs altogether.
func Shorten(message string) string { return ShortenTo(message, textutil.MaxMessageBytes) }

// ShortenTo is like Shorten, but returns at most limit bytes. limit must be between 28 and 4096.
func ShortenTo(message string, limit int) string {
	if len(message) > maxMaskedBytes {
		message = textutil.TruncateMiddleTo(message, maxMaskedBytes)
	}

	// Mask before joining the lines, because some secrets, such as a cookie, end only with their line.
	message = TrimStartError(strings.TrimSpace(message))
	message = redact.Sanitize(urlQueryRegexp.ReplaceAllString(message, "$1"))

	return textutil.TruncateMiddleTo(message, limit)
}
