package cmdutil

import (
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/cli-runtime/pkg/printers"

	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/output"
)

// Options holds the flags and streams that all commands share.
type Options struct {
	// IOStreams holds the standard streams. Control characters are stripped from the output.
	genericiooptions.IOStreams
	// Stdout and Stderr are Out and ErrOut.
	Stdout *output.Writer
	Stderr *output.Writer
	Config *genericclioptions.ConfigFlags
}

// NewOptions returns the Options for the standard streams of the process.
func NewOptions(streams genericiooptions.IOStreams) *Options {
	stdout, stderr := output.NewWriters(streams.Out, streams.ErrOut, printers.IsTerminal)

	return &Options{
		IOStreams: genericiooptions.IOStreams{In: streams.In, Out: stdout, ErrOut: stderr},
		Stdout:    stdout,
		Stderr:    stderr,
		Config:    genericclioptions.NewConfigFlags(true),
	}
}

// Connect returns a client for the cluster and the namespace that the flags select. It sends no request.
func (o *Options) Connect() (*cluster.Client, error) { return cluster.NewClient(o.Config, o.ErrOut) }
