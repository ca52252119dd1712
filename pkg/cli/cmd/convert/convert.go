package convert

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cmdutil"
	"github.com/trainjob/controller/pkg/cli/pytorchjob"
	"github.com/trainjob/controller/pkg/util/untrusted"
)

// NewCommand returns the convert command.
func NewCommand(o *cmdutil.Options) *cobra.Command {
	var files []string
	var podTemplate string
	cmd := &cobra.Command{
		Use:   "convert (NAME... | -f FILE...)",
		Short: "Convert a PyTorchJob to a TrainJob",
		Long: `Convert a PyTorchJob of Kubeflow Training Operator v1 to a TrainJob and, if it needs one, a
TrainingRuntime. The command prints YAML and changes nothing in the cluster.

Changes in behavior are printed as warnings. If a setting cannot be converted, the command names
it and prints no objects. Objects of other API groups in the files are printed unchanged.`,
		Example: `  # Convert a manifest
  kubectl trainjob convert -f pytorchjob.yaml > trainjob.yaml

  # Convert the PyTorchJob bert in the cluster
  kubectl trainjob convert bert`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if (len(files) == 0) == (len(args) == 0) {
				return errors.New("specify either the name of a PyTorchJob or files with -f")
			}

			settings := pytorchjob.Options{PodTemplate: strings.ToLower(podTemplate)}
			if !slices.Contains([]string{"", "master", "worker"}, settings.PodTemplate) {
				return fmt.Errorf("invalid --pod-template %q: use master or worker", podTemplate)
			}

			c := &conversion{Options: o, settings: settings}
			var errs []error
			for _, name := range args {
				errs = append(errs, c.addFromCluster(cmd.Context(), name))
			}
			for _, file := range files {
				errs = append(errs, cmdutil.ReadDocuments(o.In, file, c.addDocument))
			}
			if err := errors.Join(errs...); err != nil {
				return err
			}
			if len(c.converted) == 0 {
				return fmt.Errorf("no PyTorchJob found in %s", strings.Join(files, ", "))
			}
			if err := c.checkCompanions(); err != nil {
				return err
			}

			_, err := c.out.WriteTo(o.Out)
			return err
		},
	}

	cmd.Flags().StringSliceVarP(&files, "filename", "f", nil, "File that contains PyTorchJobs, or - for standard input. Can be repeated.")
	cmd.Flags().StringVar(&podTemplate, "pod-template", "",
		"Replica type whose template all pods use if the templates differ: master or worker. By default, both are kept.")

	return cmd
}

// conversion collects the output of the convert command.
type conversion struct {
	*cmdutil.Options
	settings pytorchjob.Options
	out      bytes.Buffer
	// converted holds the names of the converted PyTorchJobs. A generated name is "".
	converted []string
	// companions are the objects of other API groups.
	companions []companion
}

// companion is an object that is printed unchanged.
type companion struct {
	source string
	object *unstructured.Unstructured
}

// addFromCluster converts a PyTorchJob in the cluster. arg is NAME, or TYPE/NAME as printed by
// kubectl get -o name.
func (c *conversion) addFromCluster(ctx context.Context, arg string) error {
	name := arg
	if kind, rest, hasKind := strings.Cut(arg, "/"); hasKind {
		if !strings.HasPrefix(strings.ToLower(kind), "pytorchjob") {
			return fmt.Errorf("cannot convert %s: only PyTorchJob is supported", kind)
		}
		name = rest
	}

	client, err := c.Connect()
	if err != nil {
		return err
	}

	resource := schema.GroupVersionResource{Group: pytorchjob.Group, Version: pytorchjob.Version, Resource: "pytorchjobs"}
	object, err := client.Dynamic.Resource(resource).Namespace(client.Namespace).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return fmt.Errorf("PyTorchJob %q not found in namespace %s: select another namespace with -n, or pass a file with -f",
			name, client.Namespace)
	}
	if err != nil {
		return err
	}

	document, err := object.MarshalJSON()
	if err != nil {
		return err
	}

	return c.addPyTorchJob(pytorchjob.Kind+" "+name, document)
}

// addDocument converts a JSON object from a file, or prints it if it belongs to another API group.
func (c *conversion) addDocument(source string, document []byte) error {
	var typeMeta metav1.TypeMeta
	if err := json.Unmarshal(document, &typeMeta); err != nil {
		return err
	}
	if typeMeta.APIVersion == "" || typeMeta.Kind == "" {
		return fmt.Errorf("apiVersion and kind must be set, got apiVersion %q and kind %q", typeMeta.APIVersion, typeMeta.Kind)
	}
	if typeMeta.GroupVersionKind().Group == pytorchjob.Group {
		return c.addPyTorchJob(source, document)
	}

	object := &unstructured.Unstructured{}
	if err := cmdutil.DecodeStrict(document, &object.Object); err != nil {
		return err
	}

	if embeddedJobRegexp.Match(document) {
		fmt.Fprintf(c.ErrOut, "Warning: %s: the PyTorchJob in this %s is not converted\n", source, object.GetKind())
	} else {
		c.companions = append(c.companions, companion{source: source, object: object})
	}

	return c.print(object)
}

var embeddedJobRegexp = regexp.MustCompile(`"kind"\s*:\s*"PyTorchJob"`)

func (c *conversion) addPyTorchJob(source string, document []byte) error {
	result, err := pytorchjob.PyTorchJob(document, c.settings)
	if err != nil {
		return err
	}

	job := result.Job
	if err := validateSchema(trainer.TrainJobKind, cmp.Or(job.Name, job.GenerateName+"xxxxx"), job); err != nil {
		return err
	}
	if result.Runtime != nil {
		if err := validateSchema(trainer.TrainingRuntimeKind, result.Runtime.Name, result.Runtime); err != nil {
			return err
		}
	}

	c.converted = append(c.converted, job.Name)
	for _, warning := range result.Warnings {
		fmt.Fprintf(c.ErrOut, "Warning: %s: %s\n", source, warning)
	}

	return c.print(result.Objects()...)
}

// validateSchema returns an error if the API server would reject a converted object.
func validateSchema(kind, name string, object any) error {
	document, err := json.Marshal(object)
	if err != nil {
		return err
	}
	if _, err := cmdutil.ApplySchema(kind, name, document); err != nil {
		return fmt.Errorf("in the %s, %w", kind, err)
	}

	return nil
}

// checkCompanions returns an error if another object in the files relies on the PyTorchJobs' pods.
func (c *conversion) checkCompanions() error {
	var errs []error
	for _, other := range c.companions {
		if err := pytorchjob.CheckCompanion(other.object.Object, c.converted); err != nil {
			errs = append(errs, fmt.Errorf("%s: %s %s: %w", other.source, other.object.GetKind(), other.object.GetName(), err))
		}
	}

	return errors.Join(errs...)
}

// print appends objects to the output as YAML documents, without their status.
func (c *conversion) print(objects ...any) error {
	for _, object := range objects {
		content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(object)
		if err != nil {
			return err
		}
		delete(content, "status")

		document, err := untrusted.MarshalYAML(content)
		if err != nil {
			return err
		}
		fmt.Fprintf(&c.out, "---\n%s", document)
	}

	return nil
}
