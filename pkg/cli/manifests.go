package cli

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	jsonserializer "k8s.io/apimachinery/pkg/runtime/serializer/json"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/apiserver/pkg/storage/names"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/generated/clientset/versioned/scheme"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/util/untrusted"
)

// strictDecoder reads YAML, which includes JSON. A decoder that detects the format mistakes YAML in flow style for JSON.
var strictDecoder = jsonserializer.NewSerializerWithOptions(jsonserializer.DefaultMetaFactory, scheme.Scheme, scheme.Scheme,
	jsonserializer.SerializerOptions{Yaml: true, Strict: true})

// readDocuments calls add for each YAML document in a file, or in the standard input, in, if name is "-".
// It continues after an invalid document and returns all errors.
func readDocuments(in io.Reader, name string, add func(source string, document []byte) error) error {
	if name == "-" {
		name = "standard input"
	} else {
		file, err := os.Open(name)
		if err != nil {
			return err
		}
		defer file.Close()
		in = file
	}

	reader := utilyaml.NewYAMLReader(bufio.NewReader(in))
	var errs []error
	for number := 1; ; number++ {
		document, err := reader.Read()
		if errors.Is(err, io.EOF) {
			return errors.Join(errs...)
		}
		if err != nil {
			return errors.Join(append(errs, fmt.Errorf("%s: %w", name, err))...)
		}

		source := name
		if number > 1 {
			source = fmt.Sprintf("%s, document %d", name, number)
		}
		if err := add(source, document); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", source, err))
		}
	}
}

// manifests holds the TrainJobs and runtimes that were read from files.
type manifests struct {
	// namespace is the default for objects that do not specify a namespace.
	namespace string
	jobs      []*trainer.TrainJob
	runtimes  map[objectID]*runtimesnapshot.Runtime
	// sources records the file and document of each object.
	sources map[objectID]string
}

type objectID struct {
	kind      string
	namespace string
	name      string
}

func (id objectID) String() string {
	if id.namespace == "" {
		return id.kind + " " + id.name
	}
	return id.kind + " " + id.namespace + "/" + id.name
}

func jobID(job *trainer.TrainJob) objectID {
	return objectID{kind: trainer.TrainJobKind, namespace: job.Namespace, name: job.Name}
}

// add decodes one document strictly. It ignores empty documents and other API groups.
func (m *manifests) add(source string, document []byte) error {
	if json.Valid(document) {
		document = untrusted.EscapeUnprintable(document) // JSON is parsed as YAML too.
	}

	var typeMeta *metav1.TypeMeta
	if err := yaml.Unmarshal(document, &typeMeta); err != nil || typeMeta == nil {
		return err
	}
	if typeMeta.APIVersion == "" || typeMeta.Kind == "" {
		return fmt.Errorf("apiVersion and kind must be set, got apiVersion %q and kind %q", typeMeta.APIVersion, typeMeta.Kind)
	}
	if typeMeta.APIVersion == "v1" && typeMeta.Kind == "List" {
		return m.addList(source, document)
	}
	if group, _, _ := strings.Cut(typeMeta.APIVersion, "/"); group != trainer.GroupName {
		return nil
	}

	object, _, err := strictDecoder.Decode(document, nil, nil)
	if runtime.IsStrictDecodingError(err) {
		return withReplacementHints(err)
	}
	if err != nil && !runtime.IsNotRegisteredError(err) {
		var named metav1.PartialObjectMetadata
		_ = yaml.Unmarshal(document, &named) // If the metadata is malformed too, the error has no name.
		return fmt.Errorf("%s cannot be decoded: %w", objectID{kind: typeMeta.Kind, namespace: named.Namespace, name: named.Name}, err)
	}

	id := objectID{kind: typeMeta.Kind}
	switch object := object.(type) {
	case *trainer.TrainJob:
		object.Namespace = cmp.Or(object.Namespace, m.namespace)
		if object.Name == "" && object.GenerateName != "" {
			object.Name = names.SimpleNameGenerator.GenerateName(object.GenerateName)
		}
		id = jobID(object)
		m.jobs = append(m.jobs, object)
	case *trainer.TrainingRuntime:
		object.Namespace = cmp.Or(object.Namespace, m.namespace)
		id.namespace = object.Namespace
		id.name = object.Name
		m.runtimes[id] = runtimesnapshot.FromTrainingRuntime(object)
	case *trainer.ClusterTrainingRuntime:
		object.Namespace = ""
		id.name = object.Name
		m.runtimes[id] = runtimesnapshot.FromClusterTrainingRuntime(object)
	default:
		return fmt.Errorf("unsupported kind %s in version %s: must be TrainJob, TrainingRuntime or ClusterTrainingRuntime in version %s",
			typeMeta.Kind, typeMeta.APIVersion, trainer.SchemeGroupVersion)
	}

	if id.name == "" {
		return fmt.Errorf("%s: metadata.name must be set", id.kind)
	}
	if err := validateSchema(id, document); err != nil {
		return fmt.Errorf("%s: %w", id, err)
	}
	if other, found := m.sources[id]; found {
		return fmt.Errorf("%s is also defined in %s", id, other)
	}

	m.sources[id] = source
	return nil
}

// addList adds the items of a List, which kubectl get prints for several objects.
func (m *manifests) addList(source string, document []byte) error {
	var list metav1.List
	if err := yaml.Unmarshal(document, &list); err != nil {
		return err
	}

	var errs []error
	for _, item := range list.Items {
		errs = append(errs, m.add(source, item.Raw))
	}

	return errors.Join(errs...)
}

// removedFields lists the fields of earlier Kubeflow Trainer releases, and what replaces them.
var removedFields = []struct {
	path        string
	replacement string
}{
	{path: "spec.podTemplateOverrides", replacement: "spec.runtimePatches"},
	{path: "spec.podSpecOverrides", replacement: "spec.runtimePatches"},
	{path: "spec.labels", replacement: "spec.runtimePatches[].trainingRuntimeSpec.template.metadata.labels"},
	{path: "spec.annotations", replacement: "spec.runtimePatches[].trainingRuntimeSpec.template.metadata.annotations"},
	{path: "spec.mlPolicy.torch.numProcPerNode", replacement: "the TrainJob's spec.trainer.numProcPerNode"},
}

// withReplacementHints adds the replacement of each removed field that a strict decoding error reports.
func withReplacementHints(err error) error {
	for _, removed := range removedFields {
		if strings.Contains(err.Error(), fmt.Sprintf("unknown field %q", removed.path)) {
			err = fmt.Errorf("%w; Kubeflow Trainer removed %s: use %s instead", err, removed.path, removed.replacement)
		}
	}
	return err
}

// runtime returns the runtime with the given ID, or an error that lists the runtimes defined in the files.
func (m *manifests) runtime(id objectID) (*runtimesnapshot.Runtime, error) {
	if found := m.runtimes[id]; found != nil {
		return found, nil
	}

	var defined []string
	for other := range m.runtimes {
		defined = append(defined, other.String())
	}

	slices.Sort(defined)
	return nil, fmt.Errorf("%s not found in the given files (found: %s): fix spec.runtimeRef or pass the runtime manifest with -f",
		id, strings.Join(defined, ", "))
}

// readTemplate reads the TrainJob of --filename. Unlike in other commands, it needs neither a name nor a runtime.
func readTemplate(in io.Reader, file string, job *trainer.TrainJob) error {
	var count int
	err := readDocuments(in, file, func(_ string, document []byte) error {
		var typeMeta *metav1.TypeMeta
		if err := yaml.Unmarshal(document, &typeMeta); err != nil || typeMeta == nil {
			return err
		}

		if typeMeta.Kind != trainer.TrainJobKind {
			return fmt.Errorf("invalid kind %q: must be TrainJob; create other objects with kubectl apply", typeMeta.Kind)
		}

		count++
		if _, _, err := strictDecoder.Decode(document, nil, job); err != nil {
			return withReplacementHints(err)
		}

		return nil
	})
	if err == nil && count != 1 {
		return fmt.Errorf("%s has %d TrainJobs: it must have exactly one", file, count)
	}

	return err
}
