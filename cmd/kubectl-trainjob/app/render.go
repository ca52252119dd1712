package app

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/pmezard/go-difflib/difflib"
	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
)

func newRenderCommand(o *options) *cobra.Command {
	var diff bool
	var file, output string
	cmd := &cobra.Command{
		Use:   "render NAME | render -f FILE",
		Short: "Prints what is built for a TrainJob",
		Long: `render prints the objects that are built for a TrainJob of the cluster from the snapshot
of its runtime, or for one in a file from the runtime of today. With --diff it prints what
a new job would get from today's runtime, against what this one gets from its snapshot;
nothing if that is the same.`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: o.complete,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case diff && output != "yaml":
				return fmt.Errorf("--output=%s: --diff compares YAML, so leave one of them out", output)
			case file != "" && len(args) == 0 && !diff:
				return o.renderFile(cmd.Context(), file, output)
			case file == "" && len(args) == 1:
				return o.renderJob(cmd.Context(), jobName(args[0]), output, diff)
			case file != "" && diff:
				return errors.New("--diff compares with the snapshot of a job in the cluster: give its name in place of -f")
			}
			return errors.New("give the name of a TrainJob, or a file with -f")
		},
	}
	cmd.Flags().StringVarP(&file, "filename", "f", "", "`file` with TrainJobs, - for the standard input")
	cmd.Flags().BoolVar(&diff, "diff", false, "compare with what today's runtime would give")
	cmd.Flags().StringVarP(&output, "output", "o", "yaml", outputUsage)
	return cmd
}

func (o *options) renderJob(ctx context.Context, name, output string, diff bool) error {
	c, err := o.connect()
	if err != nil {
		return err
	}
	objects, err := c.gather(ctx, name)
	if err != nil {
		return err
	}
	frozen, err := snapshotOf(objects)
	if err != nil {
		return err
	}
	if !diff {
		return o.printBuilt(objects.Job, frozen, output)
	}
	text, err := built(objects.Job, frozen)
	if err != nil {
		return err
	}
	if objects.Runtime == nil {
		if objects.RuntimeGone {
			return fmt.Errorf("runtime %s is gone: there is nothing to compare with; render without --diff shows what the job has", objects.Job.Spec.RuntimeRef.Name)
		}
		return fmt.Errorf("the runtime of today is not known: %s", strings.Join(objects.Unread, "; "))
	}
	today, err := asFrozen(objects.Job, objects.Runtime)
	if err != nil {
		return err
	}
	fresh, err := built(objects.Job, today)
	if err != nil {
		return fmt.Errorf("a new job could not be built from today's runtime: %w", err)
	}
	return difflib.WriteUnifiedDiff(o.Out, difflib.UnifiedDiff{
		A: difflib.SplitLines(string(text)), FromFile: "snapshot", B: difflib.SplitLines(string(fresh)), ToFile: "runtime of today", Context: 3,
	})
}

// built is what a job consists of, as YAML documents.
func built(job *trainer.TrainJob, frozen *runtimesnapshot.Runtime) ([]byte, error) {
	objects, err := render.Render(job, render.FromSnapshot(frozen))
	if err != nil {
		return nil, err
	}
	return objects.YAML()
}

// printBuilt prints what a job consists of: as YAML documents, or in another format as a List.
func (o *options) printBuilt(job *trainer.TrainJob, frozen *runtimesnapshot.Runtime, output string) error {
	objects, err := render.Render(job, render.FromSnapshot(frozen))
	if err != nil {
		return err
	}
	documents := func(out io.Writer) error {
		text, err := objects.YAML()
		if err == nil {
			_, err = out.Write(text)
		}
		return err
	}
	if output == "yaml" {
		return documents(o.Out)
	}
	return printAs(o.Out, output, map[string]any{"apiVersion": "v1", "kind": "List", "items": objects.All()}, documents)
}

// renderFile prints what the TrainJobs in a file would get.
func (o *options) renderFile(ctx context.Context, name, output string) error {
	c, err := o.connect()
	if err != nil {
		return err
	}
	jobs, err := o.readJobs(name)
	if err != nil {
		return err
	}
	namespace := c.namespace
	for _, job := range jobs {
		c.namespace = cmp.Or(job.Namespace, namespace)
		job.Namespace = c.namespace
		kind := trainjob.RuntimeKind(job)
		if !trainjob.OwnRuntimeKind(kind) {
			return fmt.Errorf("TrainJob %s: spec.runtimeRef names a runtime of kind %s, of which its own builder makes the job: there is nothing to render here", job.Name, kind)
		}
		found, err := c.runtime(ctx, kind.Kind, job.Spec.RuntimeRef.Name)
		if err != nil {
			return fmt.Errorf("TrainJob %s: spec.runtimeRef: %w", job.Name, err)
		}
		frozen, err := asFrozen(job, found)
		if err != nil {
			return err
		}
		if err := o.printBuilt(job, frozen, output); err != nil {
			return err
		}
	}
	return nil
}

// readJobs reads the TrainJobs in a file, strictly. What is of another kind is passed over.
func (o *options) readJobs(name string) ([]*trainer.TrainJob, error) {
	from := o.In
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		from = file
	}
	documents := utilyaml.NewYAMLReader(bufio.NewReader(from))
	var jobs []*trainer.TrainJob
	for {
		text, err := documents.Read()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		var kind metav1.TypeMeta
		if err := yaml.Unmarshal(text, &kind); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if kind.Kind != trainer.TrainJobKind || kind.APIVersion != trainer.SchemeGroupVersion.String() {
			continue
		}
		job := &trainer.TrainJob{}
		if err := yaml.UnmarshalStrict(text, job); err != nil {
			return nil, fmt.Errorf("%s: %w; kubectl explain tj --recursive lists the fields", name, err)
		}
		jobs = append(jobs, job)
	}
	if len(jobs) == 0 {
		return nil, fmt.Errorf("there is no TrainJob of %s in %s", trainer.SchemeGroupVersion, name)
	}
	return jobs, nil
}
