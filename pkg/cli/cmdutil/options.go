package cli

import (
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/cli-runtime/pkg/printers"
)

// options holds the flags and streams that all commands share.
type options struct {
	// IOStreams holds the standard streams. Control characters are stripped from the output.
	genericiooptions.IOStreams
	// stdout and stderr are Out and ErrOut.
	stdout *writer
	stderr *writer
	config *genericclioptions.ConfigFlags
}

// newOptions returns the Options for the standard streams of the process.
func newOptions(streams genericiooptions.IOStreams) *options {
	stdout, stderr := newWriters(streams.Out, streams.ErrOut, printers.IsTerminal)

	return &options{
		IOStreams: genericiooptions.IOStreams{In: streams.In, Out: stdout, ErrOut: stderr},
		stdout:    stdout,
		stderr:    stderr,
		config:    genericclioptions.NewConfigFlags(true),
	}
}

// connect returns a client for the cluster and the namespace that the flags select. It sends no request.
func (o *options) connect() (*cluster, error) { return newCluster(o.config, o.ErrOut) }
