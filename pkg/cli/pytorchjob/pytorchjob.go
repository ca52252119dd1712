package pytorchjob

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"sigs.k8s.io/json"

	"github.com/trainjob/controller/pkg/util/untrusted"
)

// The API of Training Operator v1.
const (
	// Group is the API group of all of Training Operator's kinds.
	Group = "kubeflow.org"
	// Version is the only supported API version.
	Version = "v1"
	// Kind is the only supported kind.
	Kind = "PyTorchJob"
)

// pyTorchJob mirrors the PyTorchJob API of Training Operator v1.9. Decoding rejects the fields that it lacks.
type pyTorchJob struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              pyTorchJobSpec `json:"spec"`
	Status            any            `json:"status"`
}

type pyTorchJobSpec struct {
	ReplicaSpecs  map[string]replicaSpec `json:"pytorchReplicaSpecs"`
	NprocPerNode  string                 `json:"nprocPerNode"`
	ElasticPolicy *elasticPolicy         `json:"elasticPolicy"`
	RunPolicy     runPolicy              `json:"runPolicy"`
}

type replicaSpec struct {
	Replicas      *int32                 `json:"replicas"`
	RestartPolicy string                 `json:"restartPolicy"`
	Template      corev1.PodTemplateSpec `json:"template"`
}

type elasticPolicy struct {
	MinReplicas  *int32                     `json:"minReplicas"`
	MaxReplicas  *int32                     `json:"maxReplicas"`
	MaxRestarts  *int32                     `json:"maxRestarts"`
	NProcPerNode *int32                     `json:"nProcPerNode"`
	RDZVBackend  string                     `json:"rdzvBackend"`
	RDZVHost     string                     `json:"rdzvHost"`
	RDZVPort     int32                      `json:"rdzvPort"`
	RDZVID       string                     `json:"rdzvId"`
	RDZVConf     []rendezvousOption         `json:"rdzvConf"`
	Standalone   bool                       `json:"standalone"`
	Metrics      []autoscalingv2.MetricSpec `json:"metrics"`
}

type rendezvousOption struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

type runPolicy struct {
	ActiveDeadlineSeconds   *int64           `json:"activeDeadlineSeconds"`
	BackoffLimit            *int32           `json:"backoffLimit"`
	CleanPodPolicy          string           `json:"cleanPodPolicy"`
	ManagedBy               string           `json:"managedBy"`
	SchedulingPolicy        schedulingPolicy `json:"schedulingPolicy"`
	Suspend                 *bool            `json:"suspend"`
	TTLSecondsAfterFinished *int32           `json:"ttlSecondsAfterFinished"`
}

type schedulingPolicy struct {
	MinAvailable           *int32              `json:"minAvailable"`
	MinResources           corev1.ResourceList `json:"minResources"`
	PriorityClass          string              `json:"priorityClass"`
	Queue                  string              `json:"queue"`
	ScheduleTimeoutSeconds *int32              `json:"scheduleTimeoutSeconds"`
}

// decode decodes a PyTorchJob from JSON. It rejects other kinds, other versions and unknown fields.
func decode(data []byte) (*pyTorchJob, error) {
	var typeMeta metav1.TypeMeta
	if err := json.UnmarshalCaseSensitivePreserveInts(data, &typeMeta); err != nil {
		return nil, err
	}
	if typeMeta.APIVersion != Group+"/"+Version || typeMeta.Kind != Kind {
		return nil, fmt.Errorf("cannot convert %s in %s: only %s in %s/%s is supported; write a TrainJob for its framework instead",
			typeMeta.Kind, typeMeta.APIVersion, Kind, Group, Version)
	}

	if err := untrusted.Check[pyTorchJob](data); err != nil {
		return nil, err
	}

	job := &pyTorchJob{}
	strictErrs, err := json.UnmarshalStrict(data, job)
	if err != nil {
		if quantityErr := findInvalidQuantities(data); quantityErr != nil {
			return nil, quantityErr
		}
		return nil, err
	}

	for i, err := range strictErrs {
		if strings.HasPrefix(err.Error(), "unknown field") {
			strictErrs[i] = fmt.Errorf("%w: it is not in the API of Training Operator v1.9, so move or remove it", err)
		}
	}

	return job, errors.Join(strictErrs...)
}

var quantityPathRegexp = regexp.MustCompile(`\.(limits|requests|minResources)\.|\.sizeLimit$`)

// findInvalidQuantities returns an error for each invalid resource quantity, because the decoder
// does not name the field.
func findInvalidQuantities(data []byte) error {
	var object map[string]any
	if err := json.UnmarshalCaseSensitivePreserveInts(data, &object); err != nil {
		return err
	}

	var errs field.ErrorList
	rewriteStrings(object["spec"], "spec", field.NewPath("spec"), func(_, value string, path *field.Path) string {
		if !quantityPathRegexp.MatchString(path.String()) {
			return value
		}
		if _, err := resource.ParseQuantity(value); err != nil {
			errs = append(errs, field.Invalid(path, value, "must be a quantity, such as 2 or 16Gi; substitute any placeholders first"))
		}
		return value
	})

	return joinErrors("", errs)
}
