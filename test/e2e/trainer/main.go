package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// options holds the command-line flags.
type options struct {
	steps       int
	stepTime    time.Duration // minimum duration of a step
	joinTimeout time.Duration // how long to wait for the other processes
	checkpoints string        // checkpoint directory; empty disables checkpoints
	every       int           // steps between checkpoints
	needs       string        // required files, as name=content,...
	prepare     string        // file to write instead of training
	fault       fault
}

// crashExitCode is the exit code of an injected crash.
const crashExitCode = 7

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Println("trainer:", err)
		if e, ok := errors.AsType[exitError](err); ok {
			os.Exit(int(e))
		}
		os.Exit(1)
	}
}

// exitError is an error that sets the process's exit code.
type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

func run(args []string) error {
	var o options
	flags := flag.NewFlagSet("trainer", flag.ContinueOnError)
	flags.IntVar(&o.steps, "steps", 20, "total number of steps")
	flags.DurationVar(&o.stepTime, "step-time", 50*time.Millisecond, "minimum duration of a step")
	flags.DurationVar(&o.joinTimeout, "join-timeout", 2*time.Minute, "how long to wait for the other processes")
	flags.StringVar(&o.checkpoints, "checkpoints", "", "checkpoint `directory`; training resumes from the latest checkpoint")
	flags.IntVar(&o.every, "every", 5, "number of `steps` between checkpoints")
	flags.StringVar(&o.needs, "needs", "", "files that must exist before training starts, as `name=content,...`")
	flags.StringVar(&o.prepare, "prepare", "", "write STORAGE_URI to this `file` and exit")
	flags.Var(&o.fault, "fault", "fault to inject, as `crash|hang|slow:rank:step[:once]`; once requires -checkpoints")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if o.prepare != "" {
		return writeFileAtomic(o.prepare, os.Getenv("STORAGE_URI"))
	}
	if err := o.checkFiles(); err != nil {
		return err
	}
	w, err := worldFromEnv(os.Getenv)
	if err != nil {
		return err
	}
	if w.local > 1 {
		return launch(w)
	}
	exitOnSIGTERM()
	return train(o, w)
}

// checkFiles verifies the files that the initializers should have written.
func (o options) checkFiles() error {
	if o.needs == "" {
		return nil
	}
	for need := range strings.SplitSeq(o.needs, ",") {
		name, want, _ := strings.Cut(need, "=")
		got, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		if string(got) != want {
			return fmt.Errorf("%s contains %q, want %q", name, got, want)
		}
	}
	return nil
}

// exitOnSIGTERM installs a SIGTERM handler, which is required because PID 1 in a container has no default signal handlers.
func exitOnSIGTERM() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	go func() {
		<-signals
		fmt.Println("SIGTERM")
		os.Exit(128 + int(syscall.SIGTERM))
	}()
}

func writeFileAtomic(path, content string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	partial := path + ".partial"
	if err := os.WriteFile(partial, []byte(content), 0o644); err != nil {
		return err
	}
	return os.Rename(partial, path)
}
