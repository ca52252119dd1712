package restore

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
)

// BackupEntry holds the objects of one TrainJob in a backup.
type BackupEntry struct {
	Job *trainer.TrainJob
	// Snapshot is nil if the backup does not contain a snapshot.
	Snapshot *corev1.ConfigMap
}

// Backup holds the TrainJobs and snapshots of a backup.
type Backup map[objectKey]savedObject

type objectKey struct{ kind, namespace, name string }

type savedObject struct {
	object metav1.Object
	source string
}

// Add reads one YAML or JSON document, which can be a list. It ignores unknown fields, and all objects except
// TrainJobs and snapshots. Duplicate objects are allowed if they are identical, because Velero archives contain duplicates.
func (b Backup) Add(source string, document []byte) error {
	var header struct {
		metav1.PartialObjectMetadata `json:",inline"`
		Items                        []runtime.RawExtension `json:"items"`
	}
	text, err := yaml.ToJSON(document)
	if err == nil {
		err = json.Unmarshal(text, &header)
	}
	for _, item := range header.Items {
		if err == nil {
			err = b.Add(source, item.Raw)
		}
	}
	var object metav1.Object
	_, isSnapshot := runtimesnapshot.TrainJobName(header.Name)
	switch kind := header.GroupVersionKind().GroupKind(); {
	case err == nil && kind == trainjob.Kind:
		object = &trainer.TrainJob{}
	case err == nil && kind.String() == "ConfigMap" && isSnapshot:
		object = &corev1.ConfigMap{}
	default:
		return err
	}
	key := objectKey{kind: header.Kind, namespace: cmp.Or(header.Namespace, metav1.NamespaceDefault), name: header.Name}
	if err := json.Unmarshal(text, object); err != nil {
		return fmt.Errorf("%s %s/%s: %w", key.kind, key.namespace, key.name, err)
	}
	object.SetNamespace(key.namespace)
	if other, found := b[key]; found && !equality.Semantic.DeepEqual(other.object, object) {
		return fmt.Errorf("%s %s/%s conflicts with the copy in %s: restore one backup at a time",
			key.kind, key.namespace, key.name, other.source)
	}
	b[key] = savedObject{object: object, source: source}
	return nil
}

// Jobs returns the TrainJobs in a namespace with their snapshots, sorted by namespace and name.
// An empty namespace selects all namespaces.
func (b Backup) Jobs(namespace string) []BackupEntry {
	var all []BackupEntry
	for key, saved := range b {
		if job, ok := saved.object.(*trainer.TrainJob); ok && (namespace == "" || key.namespace == namespace) {
			snapshot, _ := b[objectKey{kind: "ConfigMap", namespace: key.namespace, name: runtimesnapshot.Name(key.name)}].object.(*corev1.ConfigMap)
			all = append(all, BackupEntry{Job: job, Snapshot: snapshot})
		}
	}
	slices.SortFunc(all, func(x, y BackupEntry) int {
		return cmp.Or(cmp.Compare(x.Job.Namespace, y.Job.Namespace), cmp.Compare(x.Job.Name, y.Job.Name))
	})
	return all
}
