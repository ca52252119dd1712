package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
)

// listOptions specifies the TrainJobs that the list and watch commands show.
type listOptions struct {
	*options
	names         []string
	selector      string
	allNamespaces bool
	from          trainjob.DeadlineFrom
}

// setupCommand adds the filter flags to cmd and configures it to connect to the cluster and call run.
func (s *listOptions) setupCommand(cmd *cobra.Command, run func(context.Context, *cluster) error) *cobra.Command {
	cmd.Flags().StringVarP(&s.selector, "selector", "l", "", "Selector (label query) to filter on, such as key1=value1,key2=value2.")
	cmd.Flags().BoolVarP(&s.allNamespaces, "all-namespaces", "A", false, "If true, list TrainJobs across all namespaces.")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		for _, arg := range args {
			s.names = append(s.names, parseJobName(arg))
		}
		if s.from, err = s.parseDeadlineFrom(); err != nil {
			return err
		}
		c, err := s.connect()
		if err != nil {
			return err
		}
		if s.allNamespaces {
			c.namespace = metav1.NamespaceAll
		}
		return run(cmd.Context(), c)
	}
	return cmd
}

// read fetches the selected TrainJobs and their pods, and returns the status of each TrainJob.
func (s *listOptions) read(ctx context.Context, c *cluster) (statuses []*inspect.Status, err error) {
	var jobs []trainer.TrainJob
	if len(s.names) == 0 {
		jobs, err = list[trainer.TrainJob](ctx, c, "trainjobs", c.trainer.TrainJobs(c.namespace), metav1.ListOptions{LabelSelector: s.selector})
		if err != nil {
			return nil, err
		}
		slices.SortFunc(jobs, func(a, b trainer.TrainJob) int {
			return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
		})
	}
	for _, name := range s.names {
		job, err := c.get(ctx, name)
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, *job)
	}
	pods, podsErr := c.listPods(ctx, s.names...)
	podsByJobSet := map[[2]string][]corev1.Pod{}
	for _, pod := range pods {
		key := [2]string{pod.Namespace, pod.Labels[jobset.JobSetNameKey]}
		podsByJobSet[key] = append(podsByJobSet[key], pod)
	}
	statuses = make([]*inspect.Status, len(jobs))
	for i := range jobs {
		o := &inspect.Objects{Job: &jobs[i], Pods: podsByJobSet[[2]string{jobs[i].Namespace, jobs[i].Name}]}
		if podsErr != nil {
			o.ReadErrors = []string{"pods: " + describeError(podsErr)}
		}
		removeStaleObjects(o)
		statuses[i] = inspect.NewStatus(o, s.from, time.Now())
	}
	return statuses, nil
}

func newListCommand(o *options) *cobra.Command {
	s := &listOptions{options: o}
	var output, state string
	cmd := s.setupCommand(&cobra.Command{
		Use:   "list",
		Short: "List TrainJobs",
		Long:  "List TrainJobs with their state, reason, pods and progress.",
		Example: `  # List pending TrainJobs in all namespaces, including why they are pending
  kubectl trainjob list -A --state=Pending -o wide`,
		Args: cobra.NoArgs,
	}, func(ctx context.Context, c *cluster) error {
		if !slices.Contains([]string{"", "pending", "suspended", "running", "complete", "failed"}, strings.ToLower(state)) {
			return fmt.Errorf("invalid --state value %q: must be Pending, Suspended, Running, Complete or Failed", state)
		}
		statuses, err := s.read(ctx, c)
		if err != nil {
			return err
		}
		statuses = slices.DeleteFunc(statuses, func(s *inspect.Status) bool { return state != "" && !strings.EqualFold(state, string(s.State)) })
		return printAs(o.Out, textIf(output != "wide", output), map[string]any{"items": statuses}, func(out io.Writer) error {
			if len(statuses) == 0 {
				_, err := fmt.Fprintln(o.ErrOut, "No TrainJobs found.")
				return err
			}
			defer printReadErrors(o.ErrOut, statuses[0].ReadErrors)
			return s.print(out, statuses, output == "wide")
		})
	})
	cmd.Flags().StringVar(&state, "state", "", "Only list TrainJobs in this state, such as Pending.")
	cmd.Flags().StringVarP(&output, "output", "o", "", "Output format. One of: (wide, json, yaml, jsonpath=TEMPLATE).")
	return cmd
}

// print prints a table with one row for each TrainJob.
func (s *listOptions) print(out io.Writer, statuses []*inspect.Status, wide bool) error {
	rows := [][]string{{"NAMESPACE", "NAME", "STATE", "REASON", "PODS", "RESTARTS", "PROGRESS", "AGE", "RUNTIME", "CAUSE"}}
	for _, status := range statuses {
		var progress string
		if p := status.Progress; p != nil && p.ProgressPercentage != nil {
			progress = progressBar(*p.ProgressPercentage, 10)
		}
		reason, cause := getReasonAndMessage(status)
		rows = append(rows, []string{
			status.Namespace, status.Name, string(status.State), reason, formatPodCounts(status), fmt.Sprint(status.Restarts),
			progress, formatAge(status.CreationTime, time.Now()), status.Runtime.Name, cause,
		})
	}
	for i := range rows {
		if !wide {
			rows[i] = rows[i][:len(rows[i])-2]
		}
		if !s.allNamespaces {
			rows[i] = rows[i][1:]
		}
	}
	return printTable(out, rows)
}

// getReasonAndMessage returns the most specific reason for a TrainJob's state, and a message if it is blocked, stalled or failed.
func getReasonAndMessage(s *inspect.Status) (reason, message string) {
	switch {
	case s.State == trainer.TrainJobFailed:
		return s.Reason, s.Message
	case s.Stall != nil:
		return string(s.Stall.Reason), s.Stall.Message
	case len(s.PendingReasons) > 0:
		return s.PendingReasons[0].Reason, textIf(s.State != trainer.TrainJobSuspended, s.PendingReasons[0].Message)
	}
	return s.Reason, ""
}

// formatPodCounts summarizes a TrainJob's current pods by state, for example "3/4 ready, 1 succeeded".
func formatPodCounts(s *inspect.Status) string {
	states, ready := map[string]int{}, 0
	for _, pod := range s.Pods {
		states[pod.State]++
		if pod.Ready && pod.State != "Terminating" {
			ready++
		}
	}
	var parts []string
	active := len(s.Pods)
	for _, state := range []string{"Succeeded", "Failed", "Terminating"} {
		if n := states[state]; n > 0 {
			active -= n
			parts = append(parts, fmt.Sprintf("%d %s", n, strings.ToLower(state)))
		}
	}
	if active > 0 {
		parts = slices.Insert(parts, 0, fmt.Sprintf("%d/%d ready", ready, active))
	}
	return strings.Join(parts, ", ")
}
