package runtimesnapshot

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/util/untrusted"
)

const (
	// DataKey is the ConfigMap key that holds the runtime.
	DataKey = "runtime"
	// MaxBytes is the maximum size in bytes of a ConfigMap's data.
	MaxBytes = corev1.MaxSecretSize

	nameSuffix = "-runtime-snapshot"
)

// Runtime is a TrainingRuntime or ClusterTrainingRuntime as stored in a snapshot.
type Runtime struct {
	metav1.TypeMeta `json:",inline"`
	Metadata        Metadata                    `json:"metadata"`
	Spec            trainer.TrainingRuntimeSpec `json:"spec"`
}

// Metadata is the part of a runtime's metadata that a snapshot stores.
type Metadata struct {
	Name        string            `json:"name"`
	Namespace   string            `json:"namespace,omitempty"`
	Labels      map[string]string `json:"labels,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
}

// GetAnnotations returns the runtime's annotations.
func (r *Runtime) GetAnnotations() map[string]string { return r.Metadata.Annotations }

// FromClusterTrainingRuntime returns the snapshot content for r. It shares memory with r.
func FromClusterTrainingRuntime(r *trainer.ClusterTrainingRuntime) *Runtime {
	return &Runtime{TypeMeta: typeMeta(trainer.ClusterTrainingRuntimeKind), Metadata: metadataFromObject(r), Spec: r.Spec}
}

// FromTrainingRuntime returns the snapshot content for r. It shares memory with r.
func FromTrainingRuntime(r *trainer.TrainingRuntime) *Runtime {
	return &Runtime{TypeMeta: typeMeta(trainer.TrainingRuntimeKind), Metadata: metadataFromObject(r), Spec: r.Spec}
}

func typeMeta(kind string) metav1.TypeMeta {
	return metav1.TypeMeta{APIVersion: trainer.SchemeGroupVersion.String(), Kind: kind}
}

func metadataFromObject(object metav1.Object) Metadata {
	annotations := maps.Clone(object.GetAnnotations())
	delete(annotations, corev1.LastAppliedConfigAnnotation) // This annotation duplicates the entire object.
	return Metadata{
		Name:        object.GetName(),
		Namespace:   object.GetNamespace(),
		Labels:      object.GetLabels(),
		Annotations: annotations,
	}
}

// Name returns the name of a TrainJob's snapshot ConfigMap.
func Name(job string) string {
	return job + nameSuffix
}

// TrainJobName is the inverse of Name. It reports false if the name is not a valid snapshot name.
func TrainJobName(configMap string) (string, bool) {
	if job, found := strings.CutSuffix(configMap, nameSuffix); found && job != "" {
		return job, true
	}
	return "", false
}

// Digest returns "sha256:" followed by the hexadecimal SHA-256 of a snapshot's data.
func Digest(data string) string {
	sum := sha256.Sum256([]byte(data))
	return "sha256:" + hex.EncodeToString(sum[:])
}

// Reference returns the value of status.runtimeSnapshot for a snapshot.
func Reference(cm *corev1.ConfigMap) *trainer.RuntimeSnapshotReference {
	return &trainer.RuntimeSnapshotReference{Name: cm.Name, UID: cm.UID, Digest: Digest(cm.Data[DataKey])}
}

// VerifyDigest returns an error if cm has the recorded UID but its data no longer matches the
// recorded digest.
func VerifyDigest(cm *corev1.ConfigMap, recorded *trainer.RuntimeSnapshotReference) error {
	if recorded == nil || recorded.UID != cm.UID {
		return nil
	}
	if got := Digest(cm.Data[DataKey]); got != recorded.Digest {
		return fmt.Errorf("ConfigMap %s was modified after the snapshot was taken: digest %s does not match %s in status.runtimeSnapshot; "+
			"delete the ConfigMap to take a new snapshot from the runtime", cm.Name, got, recorded.Digest)
	}
	return nil
}

// Decode parses a snapshot, which is untrusted input. CRD defaults are applied later, by package render.
func Decode(cm *corev1.ConfigMap) (*Runtime, error) {
	data, found := cm.Data[DataKey]
	if !found {
		return nil, fmt.Errorf("ConfigMap %q is missing data.%s", cm.Name, DataKey)
	}

	runtime := &Runtime{}
	if err := untrusted.UnmarshalYAML(data, runtime); err != nil {
		return nil, fmt.Errorf("failed to decode data.%s of ConfigMap %q: %w", DataKey, cm.Name, err)
	}

	if runtime.TypeMeta != typeMeta(trainer.ClusterTrainingRuntimeKind) && runtime.TypeMeta != typeMeta(trainer.TrainingRuntimeKind) {
		return nil, fmt.Errorf("data.%s of ConfigMap %q has unexpected apiVersion %q and kind %q, expected apiVersion %s and kind %s or %s",
			DataKey, cm.Name, runtime.APIVersion, runtime.Kind,
			trainer.SchemeGroupVersion, trainer.ClusterTrainingRuntimeKind, trainer.TrainingRuntimeKind)
	}

	return runtime, nil
}
