package story

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
)

const (
	// PodSelector selects the pods of the demo's TrainJob.
	PodSelector = jobset.JobSetNameKey + "=" + TrainJob
	// Timeout is the maximum duration of one step.
	Timeout = 5 * time.Minute
)

// Demo runs commands against a cluster, and prints the changes of the TrainJob.
type Demo struct {
	// Env has the clients of an administrator.
	Env *harness.Env

	path string
	// start is the creation time of the TrainJob that Follow read last. Its deadline counts from then too.
	start time.Time
	// reason is the last status reason that was printed.
	reason string
}

// Build compiles the given commands, such as "kubectl-trainjob", into BinDir.
func Build(ctx context.Context, commands ...string) error {
	cmd := exec.CommandContext(ctx, "go", "build", "-ldflags=-s -w", "-o", BinDir()+"/")
	for _, command := range commands {
		cmd.Args = append(cmd.Args, "./cmd/"+command)
	}
	cmd.Dir = harness.SourceDir()
	cmd.Stderr = os.Stderr

	return cmd.Run()
}

// BinDir returns the directory of the binaries.
func BinDir() string { return filepath.Join(harness.SourceDir(), "bin") }

// New returns a Demo for a cluster that runs the controller. The kubectl plugin must be in BinDir.
func New(ctx context.Context, env *harness.Env) (*Demo, error) {
	kubectl, err := env.Cluster.Binaries().FindKubectl(ctx, os.Stderr, harness.SourceDir())
	if err != nil {
		return nil, err
	}
	path := strings.Join([]string{BinDir(), filepath.Dir(kubectl), os.Getenv("PATH")}, string(os.PathListSeparator))

	return &Demo{Env: env, path: path}, nil
}

// Heading prints the title of a step.
func Heading(format string, args ...any) { fmt.Printf("\n== "+format+"\n", args...) }

// Printf prints a line with the time since the current TrainJob was created.
func (d *Demo) Printf(format string, args ...any) {
	fmt.Printf("%4.0fs  %s\n", time.Since(d.start).Seconds(), fmt.Sprintf(format, args...))
}

// Shell prints a command line, and runs it in the repository root.
func (d *Demo) Shell(ctx context.Context, line string) error {
	fmt.Println("$", line)

	cmd := exec.CommandContext(ctx, "sh", "-c", line)
	cmd.Dir = harness.SourceDir()
	cmd.Env = append(os.Environ(), "KUBECONFIG="+d.Env.Cluster.Kubeconfig(), "PATH="+d.path)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", line, err)
	}

	return nil
}

// Follow prints each new status reason of a TrainJob until done returns true. It returns an error
// if the TrainJob fails or is deleted before that.
func (d *Demo) Follow(ctx context.Context, name string, done func(*trainer.TrainJobStatus) bool) (*trainer.TrainJob, error) {
	var job *trainer.TrainJob
	printed := sets.New[string]()
	err := wait.PollUntilContextTimeout(ctx, 200*time.Millisecond, Timeout, true, func(ctx context.Context) (_ bool, err error) {
		job, err = d.Env.Trainer.TrainerV1alpha1().TrainJobs(Namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return false, err
		}

		d.start = job.CreationTimestamp.Time
		isDone := done(&job.Status)
		if isDone || job.Status.Reason != d.reason {
			d.reason = job.Status.Reason
			if news := newSentences(job.Status.Message, printed); news != "" {
				d.Printf("%s: %s", job.Status.State, news)
			}
		}
		if !isDone && job.Status.State == trainer.TrainJobFailed {
			return false, errors.New("the TrainJob failed")
		}

		return isDone, nil
	})

	return job, err
}

// newSentences returns the sentences of a message that are not in printed, and adds them. During a restart, each message
// repeats the cause, and a TrainJob can return to an earlier wait.
func newSentences(message string, printed sets.Set[string]) string {
	var news []string
	for sentence := range strings.SplitSeq(message, ". ") {
		if !printed.Has(sentence) {
			printed.Insert(sentence)
			news = append(news, sentence)
		}
	}

	return strings.Join(news, ". ")
}
