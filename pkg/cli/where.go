package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/trainjob"
)

func newWhereCommand(o *options) *cobra.Command {
	var output, container, settingType string
	cmd := o.setupJobCommand(&cobra.Command{
		Use:   "where NAME",
		Short: "Show where a TrainJob's pod configuration comes from",
		Long: `Show the source of each setting in a TrainJob's pods, such as environment variables,
arguments, ports, volumes, resources and labels.

The source is the last layer that changed the value: the runtime, a runtime patch, the
TrainJob, the ML framework or the pod group policy. Secret values are never read.`,
		Example: `  # Show the source of every setting
  kubectl trainjob where bert

  # Show the source of each environment variable in the training container
  kubectl trainjob where bert -c node --type=env`,
	}, func(ctx context.Context, c *cluster, name string) error {
		objects, snapshot, err := c.getSnapshot(ctx, name)
		if err != nil {
			return err
		}
		all, err := inspect.Origins(objects.Job, render.FromSnapshot(snapshot))
		if err != nil {
			return err
		}
		shown, err := filterOrigins(all, "container", container, func(o inspect.Origin) string { return o.Container })
		if err == nil {
			shown, err = filterOrigins(shown, "type", settingType, func(o inspect.Origin) string { return o.Type })
		}
		if err != nil {
			return err
		}
		return printAs(o.Out, output, shown, func(out io.Writer) error { return printOrigins(out, shown) })
	})
	cmd.Flags().StringVarP(&output, "output", "o", "", outputUsage)
	cmd.Flags().StringVarP(&container, "container", "c", "", "Only show the settings of this container.")
	cmd.Flags().StringVar(&settingType, "type", "", "Only show settings of this type, such as env, arg, port, mount or volume.")
	return cmd
}

// filterOrigins returns the origins that match the flag value, or all origins if the flag is not set.
func filterOrigins(all []inspect.Origin, flag, want string, value func(inspect.Origin) string) ([]inspect.Origin, error) {
	if want == "" {
		return all, nil
	}
	present := sets.New[string]()
	for _, origin := range all {
		present.Insert(value(origin))
	}
	if !present.Has(want) {
		return nil, fmt.Errorf("invalid --%s value %q: must be one of %s", flag, want, strings.Join(sets.List(present.Delete("")), ", "))
	}
	return slices.DeleteFunc(all, func(o inspect.Origin) bool { return value(o) != want }), nil
}

func printOrigins(out io.Writer, all []inspect.Origin) error {
	rows := [][]string{{"REPLICATED JOB", "CONTAINER", "TYPE", "NAME", "SOURCE", "VALUE"}}
	for _, o := range all {
		quoted := strconv.Quote(o.Value) // Escape newlines and control characters.
		value := strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
		rows = append(rows, []string{o.ReplicatedJob, o.Container, o.Type, o.Name, o.Source, trainjob.TruncateRunes(value, 100)})
	}
	return printTable(out, rows)
}
