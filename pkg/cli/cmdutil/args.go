package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/trainjob"
)

// SetupJobCommand sets up cmd to accept TrainJob names, connect to the cluster and call run for each name.
func (o *Options) SetupJobCommand(cmd *cobra.Command, run func(ctx context.Context, c *cluster.Client, name string) error) *cobra.Command {
	cmd.Args = RequireNames
	cmd.ValidArgsFunction = o.CompleteJobNames
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := o.Connect()
		if err != nil {
			return err
		}
		return o.ForEachName(cmd.Context(), args, func(name string) error { return run(cmd.Context(), c, name) })
	}
	return cmd
}

// ForEachName calls run for each TrainJob in args. Like kubectl, it prints errors and continues
// with the next name.
func (o *Options) ForEachName(ctx context.Context, args []string, run func(name string) error) error {
	var result error
	for _, arg := range args {
		err := run(ParseJobName(arg))
		if err == nil {
			continue
		}
		if ctx.Err() != nil || errors.Is(err, ErrAlreadyReported) {
			return err
		}
		PrintError(o.ErrOut, err)
		result = ErrAlreadyReported
	}

	return result
}

// RequireNames rejects arguments that are not the names that the usage line of cmd asks for.
func RequireNames(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 0, slices.ContainsFunc(args, func(arg string) bool { return ParseJobName(arg) == "" }):
		return fmt.Errorf("a TrainJob name is required: kubectl trainjob %s", cmd.Use)
	case len(args) > 1 && !acceptsSeveralNames(cmd):
		return fmt.Errorf("only one TrainJob name is allowed: kubectl trainjob %s", cmd.Use)
	}
	return nil
}

func acceptsSeveralNames(cmd *cobra.Command) bool { return strings.Contains(cmd.Use, "NAME...") }

// ParseJobName accepts NAME, or TYPE/NAME as printed by kubectl get -o name.
func ParseJobName(arg string) string {
	kind, name, found := strings.Cut(arg, "/")
	kind = strings.TrimSuffix(strings.ToLower(kind), "."+trainjob.Kind.Group)
	if found && slices.Contains([]string{"tj", "trainjob", "trainjobs"}, kind) {
		return name
	}
	return arg
}

// ParseResource parses the quantity of a flag such as --memory.
func ParseResource(flag, value, example string) (resource.Quantity, error) {
	quantity, err := resource.ParseQuantity(value)
	lacksUnit := flag == "memory" && quantity.Value() < 1<<20
	if err != nil || quantity.Sign() < 0 || lacksUnit {
		return quantity, fmt.Errorf("invalid --%s value %q: must be a quantity such as %s", flag, value, example)
	}

	return quantity, nil
}
