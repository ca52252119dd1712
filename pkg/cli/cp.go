package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/archive"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/transfer"
	"github.com/trainjob/controller/pkg/inspect"
)

// copyOptions holds the flags and arguments of the cp command.
type copyOptions struct {
	*options
	workdir string
	runtime string
	image   string
	file    string

	// name is the TrainJob's name. It can be "" if workdir names the directory.
	name   string
	source string
	dest   transfer.Destination
}

func newCopyCommand(parent *options) *cobra.Command {
	o := &copyOptions{options: parent}
	cmd := &cobra.Command{
		Use:   "cp NAME:PATH DEST",
		Short: "Copy a file or directory from the working directory of a TrainJob",
		Long: `Copy a file or directory from the working directory of a TrainJob that the run command has created.

If DEST is a directory, the copy is created in it. Each file is verified before it replaces a local
one, and nothing is written outside of DEST.

The command uses a running pod of the TrainJob. If there is none, it starts a small pod with the
TrainJob's image, security context and claim, and deletes it afterward. It requires permission to
create pods/exec, and in that case to create, get and delete pods.`,
		Example: `  # Copy a model to the current directory
  kubectl trainjob cp gpt-x7k2p:out/model.pt .

  # Copy a directory after the TrainJob has been deleted
  kubectl trainjob cp --workdir results:gpt-x7k2p out .`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 2 {
				return errors.New("a source and a destination are required: kubectl trainjob cp NAME:PATH DEST")
			}

			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd.Context(), args[0], args[1]) },
	}

	flags := cmd.Flags()
	flags.StringVar(&o.workdir, "workdir", "", "Directory to copy from, as CLAIM or CLAIM:DIR. With DIR, the source can be just PATH. "+
		"Defaults to the TrainJob's directory or, if the TrainJob is gone, to $"+workdirEnv+".")
	flags.StringVar(&o.image, "image", "", "Image of the pod, which must contain python3. Defaults to the training image.")
	flags.StringVar(&o.runtime, "runtime", "", "If the TrainJob is gone, the runtime to base the pod on. Defaults to torch-distributed.")
	flags.StringVarP(&o.file, "filename", "f", "", "If the TrainJob is gone, the file that was passed to run, for its security context.")

	return cmd
}

func (o *copyOptions) run(ctx context.Context, source, dest string) error {
	name, file, hasName := strings.Cut(source, ":")
	if !hasName {
		name, file = "", source
	}
	if name == "" && !strings.Contains(o.workdir, ":") {
		return fmt.Errorf("invalid source %q: must be NAME:PATH, or PATH with --workdir CLAIM:DIR", source)
	}

	var err error
	o.name = parseJobName(name)
	o.source = cmp.Or(file, ".")
	o.dest, err = transfer.NewDestination(o.source, dest)
	if err != nil {
		return err
	}

	c, err := o.connect()
	if err != nil {
		return err
	}

	if err := c.checkExecPermission(ctx); err != nil {
		return err
	}

	if o.name == "" {
		return o.copyFromStorage(ctx, c, nil)
	}

	job, err := c.get(ctx, o.name)
	if apierrors.IsNotFound(err) {
		o.workdir = cmp.Or(o.workdir, os.Getenv(workdirEnv))
		if o.workdir == "" {
			return fmt.Errorf("TrainJob %s/%s not found: select another namespace with -n or, if it has been deleted, "+
				"name its directory with --workdir CLAIM:DIR", c.namespace, o.name)
		}

		return o.copyFromStorage(ctx, c, nil)
	}
	if err != nil {
		return err
	}

	if o.workdir != "" {
		return o.copyFromStorage(ctx, c, job)
	}

	return o.copyFromJob(ctx, c, job)
}

// copyFromJob prefers a running pod, which may be the only one that can mount the claim.
func (o *copyOptions) copyFromJob(ctx context.Context, c *cluster, job *trainer.TrainJob) error {
	settings, found := getSettings(job)
	if !found {
		return fmt.Errorf(`TrainJob %s/%s was not created by "kubectl trainjob run": name a directory with --workdir CLAIM:DIR, `+
			"or use kubectl cp", c.namespace, job.Name)
	}

	pods, err := c.listPods(ctx, job.Name)
	if err != nil {
		return err
	}

	objects := &inspect.Objects{Job: job, Pods: pods}
	removeStaleObjects(objects)
	for _, pod := range inspect.LatestPods(objects.Pods) {
		if getContainerStatus(pod, trainer.ContainerNode).State.Running == nil || pod.DeletionTimestamp != nil {
			continue
		}

		err := o.copyFromPod(ctx, c, pod, settings.Dir())
		if !errors.Is(err, transfer.ErrIncomplete) || settings.Workdir == nil || ctx.Err() != nil {
			return err
		}

		c.warn(fmt.Sprintf("%v; trying again with a new pod", err)) // The training pod may have finished meanwhile.

		break
	}

	return o.copyFromStorage(ctx, c, job)
}

// copyFromPod copies the source, which is relative to dir, from the training container of a pod.
func (o *copyOptions) copyFromPod(ctx context.Context, c *cluster, pod *corev1.Pod, dir string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	stdout, stdoutWriter := io.Pipe()
	defer stdout.Close()

	execResult := make(chan error, 1)
	go func() {
		execResult <- c.stream(ctx, pod.Name, transfer.Command(dir, o.source), transfer.Heartbeat(ctx.Done()), stdoutWriter)
		stdoutWriter.Close()
	}()

	warn := func(text string) { o.stderr.printf("Warning: %s\n", collapseWhitespace(text)) }
	result, err := transfer.Receive(stdout, o.dest, o.newProgressBar(), warn)
	if err == nil {
		o.stderr.printf("Copied %s (%s) to %s\n", pluralize(result.Files, "file"), archive.FormatSize(result.Bytes), o.dest)
		return nil
	}

	select {
	case execErr := <-execResult: // It explains why the stream has ended.
		if execErr != nil {
			return fmt.Errorf("%w (pod %s: %v)", err, pod.Name, execErr)
		}
	default:
	}

	return err
}

// newProgressBar returns a function that draws the progress of a transfer that takes longer than a moment.
func (o *copyOptions) newProgressBar() func(transfer.Progress) {
	throttle := &rate.Sometimes{Interval: time.Second}
	throttle.Do(func() {})

	return func(p transfer.Progress) {
		throttle.Do(func() {
			total := max(p.TotalBytes, p.Bytes, 1)
			bar := progressBar(int32(100*p.Bytes/total), 30)
			// An output error must not stop the transfer.
			_ = o.stderr.printProgress(fmt.Sprintf("%s  %s of %s", bar, archive.FormatSize(p.Bytes), archive.FormatSize(total)))
		})
	}
}

// copyFromStorage copies the source through a new pod. job is nil if the TrainJob is gone.
func (o *copyOptions) copyFromStorage(ctx context.Context, c *cluster, job *trainer.TrainJob) error {
	workdir, err := launch.ParseWorkdir(o.workdir, o.name)
	if err != nil {
		return err
	}
	if workdir == nil {
		settings, _ := getSettings(job)
		workdir = settings.Workdir
	}

	training, err := o.getTrainingPod(ctx, c, job)
	if err != nil {
		return err
	}

	pod := newCopyPod(training, workdir)
	if workdir == nil && !mountsBelow(pod, launch.CodeDir) {
		return fmt.Errorf("TrainJob %s/%s has no running pod and was run without --workdir, so its working directory is not kept: "+
			"to copy from another claim, use --workdir CLAIM:DIR", c.namespace, o.name)
	}

	pod.Spec.Containers[0].Image = cmp.Or(o.image, pod.Spec.Containers[0].Image)
	for _, volume := range pod.Spec.Volumes {
		if err := c.checkClaim(ctx, volume.PersistentVolumeClaim); err != nil {
			return err
		}
	}

	defer c.deleteCopyPod(ctx, pod.Name) // A request that fails or is interrupted may still create it.
	if err := o.startCopyPod(ctx, c, pod); err != nil {
		return err
	}

	return o.copyFromPod(ctx, c, pod, launch.Settings{Workdir: workdir}.Dir())
}
