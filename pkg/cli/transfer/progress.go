package transfer

import (
	"fmt"
	"time"

	"golang.org/x/time/rate"

	"github.com/trainjob/controller/pkg/cli/archive"
	"github.com/trainjob/controller/pkg/cli/output"
)

// NewProgressBar returns a function that draws the progress of a transfer that takes longer than a moment.
func NewProgressBar(draw func(line string) error) func(Progress) {
	throttle := &rate.Sometimes{Interval: time.Second}
	throttle.Do(func() {})

	return func(p Progress) {
		throttle.Do(func() {
			total := max(p.TotalBytes, p.Bytes, 1)
			bar := output.ProgressBar(int32(100*p.Bytes/total), 30)
			// An output error must not stop the transfer.
			_ = draw(fmt.Sprintf("%s  %s of %s", bar, archive.FormatSize(p.Bytes), archive.FormatSize(total)))
		})
	}
}
