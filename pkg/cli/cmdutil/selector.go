package cmdutil

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
)

// Selector is the value of --selector, which selects TrainJobs by their labels instead of their names.
type Selector struct {
	// query is "" unless the flag is set.
	query string
}

// AddFlag adds --selector to a command.
func (s *Selector) AddFlag(cmd *cobra.Command) {
	cmd.Flags().VarP(s, "selector", "l", "Select TrainJobs by label instead of by name, such as sweep=lr.")
}

// Set implements pflag.Value.
func (s *Selector) Set(value string) error {
	selector, err := labels.Parse(value)
	if err != nil {
		return err
	}
	// An unset shell variable must not select every TrainJob of the namespace.
	if selector.Empty() {
		return errors.New("must be a label query such as sweep=lr")
	}

	s.query = value

	return nil
}

// String implements pflag.Value.
func (s *Selector) String() string { return s.query }

// Type implements pflag.Value.
func (*Selector) Type() string { return "string" }

// IsSet reports whether the user has passed the flag.
func (s *Selector) IsSet() bool { return s.query != "" }

// OrNames returns a validator that accepts either the selector or the arguments that names accepts.
func (s *Selector) OrNames(names cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if !s.IsSet() {
			return names(cmd, args)
		}
		if len(args) > 0 {
			return fmt.Errorf("cannot use --selector with the name %q: remove one of them", args[0])
		}

		return nil
	}
}

// List returns the selected TrainJobs in the order of their names, or an error if there are none.
// It sends one request. An item can be a placeholder: see package undecodable.
func (s *Selector) List(ctx context.Context, c *cluster.Client) (*trainer.TrainJobList, error) {
	list, err := c.Trainer.TrainJobs(c.Namespace).List(ctx, metav1.ListOptions{LabelSelector: s.query})
	if err != nil {
		return nil, err
	}
	if len(list.Items) == 0 {
		return nil, fmt.Errorf(`no TrainJobs match %q in namespace %q: "kubectl get trainjobs %s --show-labels" lists their labels`,
			s.query, c.Namespace, c.Scope())
	}

	return list, nil
}

// AcceptSelector adds --selector to a command whose Args and RunE handle names. With that flag, the
// command calls run once, with the selected TrainJobs.
func (o *Options) AcceptSelector(cmd *cobra.Command, run func(ctx context.Context, c *cluster.Client, jobs []trainer.TrainJob) error) {
	selector := &Selector{}
	selector.AddFlag(cmd)
	cmd.Args = selector.OrNames(cmd.Args)

	runNames := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !selector.IsSet() {
			return runNames(cmd, args)
		}

		c, err := o.Connect()
		if err != nil {
			return err
		}

		list, err := selector.List(cmd.Context(), c)
		if err != nil {
			return err
		}

		return run(cmd.Context(), c, list.Items)
	}
}
