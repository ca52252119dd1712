package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/inspect"
)

func newWatchCommand(o *options) *cobra.Command {
	s := &listOptions{options: o}
	return s.setupCommand(&cobra.Command{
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
	}, s.watch)
}

func (s *listOptions) watch(ctx context.Context, c *cluster) error {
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
			return false, fmt.Errorf(`%v: the TrainJob was deleted while being watched; see "kubectl trainjob history"`, err)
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

// allFinished reports whether all named TrainJobs have finished, and whether any has failed.
func (s *listOptions) allFinished(statuses []*inspect.Status) (done, failed bool) {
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
func (s *listOptions) lineRenderer() renderer {
	var last map[string]string
	return func(_ context.Context, statuses []*inspect.Status, _ bool) error {
		w, now, current := &writer{out: s.Out}, time.Now().UTC().Format(time.RFC3339), map[string]string{}
		if len(last) == 0 && len(statuses) > 0 {
			printReadErrors(s.ErrOut, statuses[0].ReadErrors)
		}
		for _, status := range statuses {
			key := status.Namespace + "/" + status.Name
			reason, cause := getReasonAndMessage(status)
			parts := []string{string(status.State), textIf(reason != string(status.State), reason), formatPodCounts(status)}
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
func (s *listOptions) screenRenderer(c *cluster, terminal *os.File) renderer {
	return func(ctx context.Context, statuses []*inspect.Status, final bool) (err error) {
		var page strings.Builder
		if len(s.names) == 1 {
			if objects, err := c.getObjects(ctx, s.names[0]); err == nil {
				statuses[0] = inspect.NewStatus(objects, s.from, time.Now())
			}
			err = printStatus(&page, statuses[0], time.Now())
		} else if err = s.print(&page, statuses, false); len(statuses) > 0 {
			page.WriteString("\n")
			for _, status := range statuses {
				if _, cause := getReasonAndMessage(status); cause != "" {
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
