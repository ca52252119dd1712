package cluster

import (
	"slices"
	"strings"
	"sync"

	"k8s.io/client-go/rest"
)

// warningFilter passes on the warnings that have not been silenced. It is safe for concurrent use.
type warningFilter struct {
	delegate rest.WarningHandler

	mu       sync.Mutex
	silenced []string
}

func (f *warningFilter) HandleWarningHeader(code int, agent, text string) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if !slices.ContainsFunc(f.silenced, func(silenced string) bool { return strings.HasSuffix(text, silenced) }) {
		f.delegate.HandleWarningHeader(code, agent, text)
	}
}

// Warn prints a warning, unless it is empty, or the API server or an earlier call has reported the same one.
func (c *Client) Warn(text string) {
	const miscellaneousWarning = 299 // The only code that the handler prints.
	c.Config.WarningHandler.HandleWarningHeader(miscellaneousWarning, "", text)
}

// Silence omits the later warnings that end with a text, including those of the API server. It is for
// advice that the plugin knows to be wrong, because it can read the user's files.
func (c *Client) Silence(text string) {
	c.warnings.mu.Lock()
	defer c.warnings.mu.Unlock()

	c.warnings.silenced = append(c.warnings.silenced, text)
}
