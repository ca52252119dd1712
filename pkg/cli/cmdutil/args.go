package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/trainjob/controller/pkg/trainjob"
)

// setupJobCommand sets up cmd to accept TrainJob names, connect to the cluster and call run for each name.
func (o *options) setupJobCommand(cmd *cobra.Command, run func(ctx context.Context, c *cluster, name string) error) *cobra.Command {
	cmd.Args = requireNames
	cmd.ValidArgsFunction = o.completeJobNames
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := o.connect()
		if err != nil {
			return err
		}
		return o.forEachName(cmd.Context(), args, func(name string) error { return run(cmd.Context(), c, name) })
	}
	return cmd
}

// forEachName calls run for each TrainJob in args. Like kubectl, it prints errors and continues with the next name.
func (o *options) forEachName(ctx context.Context, args []string, run func(name string) error) error {
	var result error
	for _, arg := range args {
		err := run(parseJobName(arg))
		if err == nil {
			continue
		}
		if ctx.Err() != nil || errors.Is(err, errAlreadyReported) {
			return err
		}
		printError(o.ErrOut, err)
		result = errAlreadyReported
	}

	return result
}

func requireNames(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 0, slices.ContainsFunc(args, func(arg string) bool { return parseJobName(arg) == "" }):
		return fmt.Errorf("a TrainJob name is required: kubectl trainjob %s", cmd.Use)
	case len(args) > 1 && !acceptsSeveralNames(cmd):
		return fmt.Errorf("only one TrainJob name is allowed: kubectl trainjob %s", cmd.Use)
	}
	return nil
}

func acceptsSeveralNames(cmd *cobra.Command) bool { return strings.Contains(cmd.Use, "NAME...") }

// parseJobName accepts NAME, or TYPE/NAME as printed by kubectl get -o name.
func parseJobName(arg string) string {
	kind, name, found := strings.Cut(arg, "/")
	kind = strings.TrimSuffix(strings.ToLower(kind), "."+trainjob.Kind.Group)
	if found && slices.Contains([]string{"tj", "trainjob", "trainjobs"}, kind) {
		return name
	}
	return arg
}

// parseResource parses the quantity of a flag such as --memory.
func parseResource(flag, value, example string) (resource.Quantity, error) {
	quantity, err := resource.ParseQuantity(value)
	lacksUnit := flag == "memory" && quantity.Value() < 1<<20
	if err != nil || quantity.Sign() < 0 || lacksUnit {
		return quantity, fmt.Errorf("invalid --%s value %q: must be a quantity such as %s", flag, value, example)
	}

	return quantity, nil
}
