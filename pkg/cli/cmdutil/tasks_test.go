package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"k8s.io/cli-runtime/pkg/genericiooptions"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func namedJobs(names ...string) []trainer.TrainJob {
	jobs := make([]trainer.TrainJob, len(names))
	for i, name := range names {
		jobs[i].Name = name
	}

	return jobs
}

func TestRunInOrder(t *testing.T) {
	var out strings.Builder
	o := NewOptions(genericiooptions.IOStreams{Out: &out, ErrOut: &out})

	// The first task ends only after the third one has started, and that one prints more than can be delayed.
	thirdStarted := make(chan struct{})
	var running atomic.Int32
	err := o.RunInOrder(t.Context(), namedJobs("a", "b", "c", "d"), 2, func(task *Task) error {
		if n := running.Add(1); n > 2 {
			t.Errorf("got %d tasks at a time, want at most 2", n)
		}
		defer running.Add(-1)

		switch task.Name {
		case "a":
			<-thirdStarted
			fmt.Fprint(task.Out, "one ")
			fmt.Fprint(task.Out, "line\x1b[2J\nanother\n")
		case "b":
			return errors.New("broken")
		case "c":
			close(thirdStarted)
			for range 2 * maxDelayedWrites {
				fmt.Fprintln(task.Out, "step")
			}
		case "d":
			return task.Stdout.PrintProgress("50%")
		}

		return nil
	})

	want := "[a] one line\n[a] another\n[b] error: broken\n" + strings.Repeat("[c] step\n", 2*maxDelayedWrites) + "[d] 50%\n"
	if !errors.Is(err, ErrAlreadyReported) || out.String() != want {
		t.Errorf("got error %v and output %q, want a reported error and %q", err, &out, want)
	}
}

func TestRunInOrderInterrupted(t *testing.T) {
	streams, _, _, errs := genericiooptions.NewTestIOStreams()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	var started []string
	err := NewOptions(streams).RunInOrder(ctx, namedJobs("a", "b"), 1, func(task *Task) error {
		started = append(started, task.Name)
		cancel()

		return ctx.Err()
	})
	if !errors.Is(err, context.Canceled) || len(started) != 1 || errs.Len() > 0 {
		t.Errorf("got error %v, tasks %v and output %q, want only the interrupt of the first task", err, started, errs)
	}
}

func TestReadAhead(t *testing.T) {
	// The first read ends only after the last one has started.
	lastStarted := make(chan struct{})
	result := ReadAhead(t.Context(), []string{"a", "b", "trainjob/c", "c"}, 2, func(name string) (string, error) {
		switch name {
		case "a":
			<-lastStarted
		case "b":
			panic("broken")
		case "c":
			close(lastStarted)
		}

		return strings.ToUpper(name), nil
	})

	for _, name := range []string{"a", "c"} {
		if got, err := result(name); got != strings.ToUpper(name) || err != nil {
			t.Errorf("got %q and error %v for %s, want its name in upper case", got, err, name)
		}
	}
	if _, err := result("b"); !strings.Contains(fmt.Sprint(err), "broken") {
		t.Errorf("got error %v, want the panic", err)
	}
}
