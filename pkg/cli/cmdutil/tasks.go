package cmdutil

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"k8s.io/client-go/util/workqueue"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// maxDelayedWrites is the number of writes after which a task pauses until it is its turn to print.
const maxDelayedWrites = 256

// Task is the work of a command on one of several TrainJobs.
type Task struct {
	// Options has streams that start each line with the name of the TrainJob.
	*Options
	Name string
	// Schedule calls a function that prints, once it is the turn of this task.
	Schedule func(write func())
}

// RunInOrder calls run for up to limit TrainJobs at a time. The output is the same as if it handled
// one after another. It prints the error of a task and continues with the others.
func (o *Options) RunInOrder(ctx context.Context, jobs []trainer.TrainJob, limit int, run func(*Task) error) error {
	writes := make([]chan func(), len(jobs))
	for i := range writes {
		writes[i] = make(chan func(), maxDelayedWrites)
	}

	var printer sync.WaitGroup
	printer.Go(func() {
		for _, ofTask := range writes {
			for write := range ofTask {
				write()
			}
		}
	})

	// Tasks start in order, so the one whose turn it is never waits for a worker. After an interrupt,
	// the remaining ones still have to close their channels.
	var failed atomic.Bool
	workqueue.ParallelizeUntil(context.WithoutCancel(ctx), limit, len(jobs), func(i int) {
		defer close(writes[i])
		o.runTask(ctx, jobs[i].Name, func(write func()) { writes[i] <- write }, run, &failed)
	})
	printer.Wait()

	return o.resultOfTasks(ctx, failed.Load())
}

// RunTogether is like RunInOrder, but handles all TrainJobs at once, and prints lines as they arrive.
func (o *Options) RunTogether(ctx context.Context, jobs []trainer.TrainJob, run func(*Task) error) error {
	var failed atomic.Bool
	workqueue.ParallelizeUntil(ctx, len(jobs), len(jobs), func(i int) {
		o.runTask(ctx, jobs[i].Name, func(write func()) { write() }, run, &failed)
	})

	return o.resultOfTasks(ctx, failed.Load())
}

// ReadAhead starts to call read for the TrainJobs in args, up to limit at a time. It returns a function
// that waits for the result of one of their names.
func ReadAhead[T any](ctx context.Context, args []string, limit int, read func(name string) (T, error)) func(name string) (T, error) {
	results := map[string]func() (T, error){}
	for _, arg := range args {
		name := ParseJobName(arg)
		results[name] = sync.OnceValues(func() (result T, err error) {
			err = PanicAsError(func() (err error) {
				result, err = read(name)
				return err
			})
			return result, err
		})
	}

	go workqueue.ParallelizeUntil(ctx, limit, len(args), func(i int) { _, _ = results[ParseJobName(args[i])]() })

	return func(name string) (T, error) { return results[name]() }
}

func (o *Options) runTask(ctx context.Context, name string, schedule func(write func()), run func(*Task) error, failed *atomic.Bool) {
	if ctx.Err() != nil {
		return
	}

	options := *o
	options.Stdout = o.Stdout.Relay("["+name+"] ", schedule)
	options.Stderr = o.Stderr.Relay("["+name+"] ", schedule)
	options.Out = options.Stdout
	options.ErrOut = options.Stderr

	err := PanicAsError(func() error { return run(&Task{Options: &options, Name: name, Schedule: schedule}) })
	if err == nil {
		return
	}

	failed.Store(true)
	if ctx.Err() == nil && !errors.Is(err, ErrAlreadyReported) {
		PrintError(options.ErrOut, err)
	}
}

func (o *Options) resultOfTasks(ctx context.Context, failed bool) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case failed:
		return ErrAlreadyReported
	}

	return o.Stdout.Err()
}
