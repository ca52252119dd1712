package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/inspect"
)

// watchOptions specifies the TrainJobs that the watch command shows.
type watchOptions struct {
	*options
	names         []string
	selector      string
	allNamespaces bool
}

func newWatchCommand(o *options) *cobra.Command {
	s := &watchOptions{options: o}
	cmd := &cobra.Command{
		Use:   "watch [NAME...]",
		Short: "Watch TrainJobs for changes",
		Long: `Watch TrainJobs for changes.

On a terminal, the command displays the live status of a single TrainJob, or a table for multiple TrainJobs.
Otherwise, it prints one line for each change.

If you specify names, the command exits when all of those TrainJobs have finished. The exit
code is 1 if any of them failed.`,
		Example: `  # Watch the TrainJob bert until it finishes
  kubectl trainjob watch bert

  # Watch the TrainJobs with the label project=nlp in all namespaces
  kubectl trainjob watch -l project=nlp -A`,
		ValidArgsFunction: o.completeJobNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, arg := range args {
				s.names = append(s.names, parseJobName(arg))
			}
			c, err := s.connect()
			if err != nil {
				return err
			}
			if s.allNamespaces {
				c.namespace = metav1.NamespaceAll
			}
			return s.watch(cmd.Context(), c)
		},
	}
	cmd.Flags().StringVarP(&s.selector, "selector", "l", "", "Selector (label query) to filter on, such as key1=value1,key2=value2.")
	cmd.Flags().BoolVarP(&s.allNamespaces, "all-namespaces", "A", false, "If true, watch TrainJobs across all namespaces.")
	return cmd
}

func (s *watchOptions) watch(ctx context.Context, c *cluster) error {
	if len(s.names) > 0 && (s.selector != "" || s.allNamespaces) {
		return errors.New("TrainJob names cannot be used with --selector or --all-namespaces")
	}
	for _, name := range s.names { // Verify that the TrainJobs exist, so that a later NotFound error indicates a deletion.
		if _, err := c.get(ctx, name); err != nil {
			return err
		}
	}
	show := s.lineRenderer()
	if file, ok := s.rawOut.(*os.File); ok && term.IsTerminal(int(file.Fd())) {
		show = s.screenRenderer(c, file)
	}
	return c.follow(ctx, s.ErrOut, func(ctx context.Context) (bool, error) {
		statuses, err := s.read(ctx, c)
		if apierrors.IsNotFound(err) && len(s.names) > 0 {
			return false, fmt.Errorf(`%v: the TrainJob was deleted while being watched; see "kubectl trainjob history -n %s"`, err, c.namespace)
		} else if err != nil {
			return false, err
		}
		done, failed := s.allFinished(statuses)
		if err = show(ctx, statuses, done); err == nil && done && failed {
			err = errAlreadyReported
		}
		return done, err
	})
}

// read fetches the selected TrainJobs and their pods, and returns the status of each TrainJob.
func (s *watchOptions) read(ctx context.Context, c *cluster) (statuses []*inspect.Status, err error) {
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
		statuses[i] = inspect.NewStatus(o, time.Now())
	}
	return statuses, nil
}

// allFinished reports whether all named TrainJobs have finished, and whether any has failed.
func (s *watchOptions) allFinished(statuses []*inspect.Status) (done, failed bool) {
	done = len(s.names) > 0
	for _, status := range statuses {
		done = done && (status.State == trainer.TrainJobComplete || status.State == trainer.TrainJobFailed)
		failed = failed || status.State == trainer.TrainJobFailed
	}
	return done, failed
}

// renderer displays the current statuses. final is true on the last call.
type renderer func(ctx context.Context, statuses []*inspect.Status, final bool) error

// lineRenderer prints a line whenever a TrainJob changes.
func (s *watchOptions) lineRenderer() renderer {
	var last map[string]string
	return func(_ context.Context, statuses []*inspect.Status, _ bool) error {
		w, now, current := &writer{out: s.Out}, time.Now().UTC().Format(time.RFC3339), map[string]string{}
		if len(last) == 0 && len(statuses) > 0 {
			printReadErrors(s.ErrOut, statuses[0].ReadErrors)
		}
		for _, status := range statuses {
			key := status.Namespace + "/" + status.Name
			reason, cause := status.Reason, problemMessage(status)
			parts := []string{string(status.State), textIf(reason != string(status.State), reason), formatPodCounts(status)}
			if status.Restarts > 0 {
				parts = append(parts, fmt.Sprintf("(attempt %d)", status.Restarts+1))
			}
			if status.Progress != nil {
				parts = append(parts, formatProgress(status.Progress))
			}
			if current[key] = collapseWhitespace(strings.Join(parts, " ")) + textIf(cause != "", ": "+collapseWhitespace(cause)); current[key] != last[key] {
				w.printf("%s %s %s\n", now, key, current[key])
			}
		}
		for key := range last {
			if current[key] == "" {
				w.printf("%s %s deleted\n", now, key)
			}
		}
		last = current
		return w.err
	}
}

// ANSI escape sequences for moving the cursor and clearing the screen.
const (
	cursorHome = "\x1b[H"
	clearLine  = "\x1b[K"
	clearBelow = "\x1b[J"
)

// screenRenderer redraws the whole terminal in place.
func (s *watchOptions) screenRenderer(c *cluster, terminal *os.File) renderer {
	return func(ctx context.Context, statuses []*inspect.Status, final bool) (err error) {
		var page strings.Builder
		if len(s.names) == 1 {
			if objects, err := c.getObjects(ctx, s.names[0]); err == nil {
				statuses[0] = inspect.NewStatus(objects, time.Now())
			}
			err = printStatus(&page, statuses[0], time.Now())
		} else if err = s.printTable(&page, statuses); len(statuses) > 0 {
			page.WriteString("\n")
			for _, status := range statuses {
				if cause := problemMessage(status); cause != "" {
					fmt.Fprintf(&page, "%s%s: %s\n", textIf(s.allNamespaces, status.Namespace+"/"), status.Name, collapseWhitespace(cause))
				}
			}
			printReadErrors(&page, statuses[0].ReadErrors)
		}
		if err != nil {
			return err
		}
		columns, rows, err := term.GetSize(int(terminal.Fd()))
		if err != nil || columns < 2 || rows < 2 {
			columns, rows = 80, 24
		}
		if final {
			rows = math.MaxInt // Do not truncate the final output.
		}
		_, err = io.WriteString(terminal, cursorHome+fitToTerminal(page.String(), columns, rows)+clearBelow)
		return err
	}
}

// printTable prints a table with one row for each TrainJob.
func (s *watchOptions) printTable(out io.Writer, statuses []*inspect.Status) error {
	rows := [][]string{{"NAMESPACE", "NAME", "STATE", "REASON", "PODS", "RESTARTS", "PROGRESS", "AGE"}}
	for _, status := range statuses {
		var progress string
		if p := status.Progress; p != nil && p.ProgressPercentage != nil {
			progress = progressBar(*p.ProgressPercentage, 10)
		}
		rows = append(rows, []string{
			status.Namespace, status.Name, string(status.State), status.Reason, formatPodCounts(status), fmt.Sprint(status.Restarts),
			progress, formatAge(status.CreationTime, time.Now()),
		})
	}
	if !s.allNamespaces {
		for i := range rows {
			rows[i] = rows[i][1:]
		}
	}
	return printTable(out, rows)
}

// problemMessage returns the status message, unless the TrainJob is doing what is expected of it.
func problemMessage(s *inspect.Status) string {
	expected := s.Reason == trainer.ReasonWaitingForPods || s.Reason == trainer.ReasonPodsReady || s.Reason == trainer.ReasonSuspended
	if s.State == trainer.TrainJobComplete || (expected && s.BlockedBy == nil) {
		return ""
	}
	return s.Message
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

// hangingIndentRegexp matches a line's leading label and whitespace, which determine the indentation of its continuation lines.
var hangingIndentRegexp = regexp.MustCompile(`^(\S+:)? +(\| )?`)

// fitToTerminal wraps the text at word boundaries and truncates it to the terminal height. The last row is reserved for
// the cursor. The last column is left empty because clearLine would erase it.
func fitToTerminal(page string, columns, rows int) string {
	var lines []string
	for text := range strings.SplitSeq(strings.TrimRight(stripControlCharacters(page), "\n"), "\n") {
		rest := []rune(strings.ReplaceAll(text, "\t", "    "))
		indent, prefix := strings.Repeat(" ", min(max(len(hangingIndentRegexp.FindString(text)), 2), columns/3)), ""
		for width := columns - 1; len(rest) > width; width = columns - 1 - len(indent) {
			end := width // Break a word only if it is longer than half the line width.
			for i := width/2 + 1; i <= width; i++ {
				if rest[i] == ' ' {
					end = i
				}
			}
			lines = append(lines, prefix+string(rest[:end]))
			if rest, prefix = rest[end:], indent; rest[0] == ' ' {
				rest = rest[1:]
			}
		}
		lines = append(lines, prefix+string(rest))
	}
	if hidden := len(lines) - (rows - 1); hidden > 0 {
		lines = append(lines[:rows-2], "... "+pluralize(hidden+1, "more line"))
	}
	return strings.Join(lines, clearLine+"\r\n") + clearLine + "\r\n"
}
