package history

import (
	"net/url"
	"os"

	"github.com/spf13/pflag"

	"github.com/trainjob/controller/pkg/cli/cmdutil"
)

// historyEnv is the environment variable that specifies the history server URL.
const historyEnv = "TRAINJOB_HISTORY_URL"

// serverOptions holds the flags that select the history server, and TrainJobs on it.
type serverOptions struct {
	*cmdutil.Options
	url      string
	ca       string
	all      bool
	state    string
	runtime  string
	selector cmdutil.Selector
	queue    string
}

func (o *serverOptions) addFlags(flags *pflag.FlagSet) {
	flags.StringVar(&o.url, "history-url", os.Getenv(historyEnv), "URL of the history server. Defaults to $"+historyEnv+".")
	flags.StringVar(&o.ca, "history-ca-file", "", "Path to a CA bundle for verifying the history server. Defaults to the system CAs.")
	flags.BoolVarP(&o.all, "all-namespaces", "A", false, "If true, select TrainJobs across all namespaces that you have access to.")
	flags.StringVar(&o.state, "state", "", "Only select TrainJobs in this state, such as Failed.")
	flags.StringVar(&o.runtime, "runtime", "", "Only select TrainJobs that use the runtime with this name.")
	flags.VarP(&o.selector, "selector", "l", "Selector (label query) to filter on, such as key1=value1,key2=value2.")
	flags.StringVar(&o.queue, "queue", "", "Only select TrainJobs that were submitted to the Kueue LocalQueue with this name.")
}

// filters returns the query parameters that select the TrainJobs.
func (o *serverOptions) filters(c *historyClient) url.Values {
	query := url.Values{
		"state":         {o.state},
		"runtime":       {o.runtime},
		"labelSelector": {o.selector.String()},
		"queue":         {o.queue},
	}
	if !o.all {
		query.Set("namespace", c.namespace)
	}

	return query
}
