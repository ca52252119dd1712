package pytorchjob

import (
	"fmt"
	"regexp"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
)

// The labels that Training Operator sets on pods. A TrainJob's pods must not have them, because the
// Services of a PyTorchJob with the same name would select those pods.
const (
	jobNameLabel      = "training.kubeflow.org/job-name"
	jobRoleLabel      = "training.kubeflow.org/job-role"
	operatorNameLabel = "training.kubeflow.org/operator-name"
	replicaIndexLabel = "training.kubeflow.org/replica-index"
	replicaTypeLabel  = "training.kubeflow.org/replica-type"
)

// operatorLabelRegexp matches the labels that Training Operator and its predecessor set on pods.
var operatorLabelRegexp = regexp.MustCompile(
	`training\.kubeflow\.org/(job-name|job-role|operator-name|replica-index|replica-type)|\bpytorch[-_](job[-_]name|replica-(type|index))\b`)

const missingLabelMessage = "the pods no longer get this label; use " + jobset.JobSetNameKey +
	" for the job's name, or the environment variable PET_NODE_RANK for a pod's rank"

func annotationPath(key string) string { return fmt.Sprintf("metadata.annotations['%s']", key) }

// rejectOperatorLabel rejects text that names one of Training Operator's labels, such as an affinity
// term or a script that waits for pods. It would match no pod.
func (c *converter) rejectOperatorLabel(group *podGroup, text string, path *field.Path) {
	label := operatorLabelRegexp.FindString(text)
	if label != "" && !metav1.HasLabel(group.template.ObjectMeta, label) {
		c.reject(path, label, "%s", missingLabelMessage)
	}
}

func (c *converter) convertEnvSource(group *podGroup, env *corev1.EnvVar, path *field.Path) {
	if env.ValueFrom != nil {
		c.convertFieldRef(group, env.ValueFrom.FieldRef, path.Child("valueFrom"))
	}
}

func (c *converter) convertDownwardAPIVolumes(group *podGroup) {
	convert := func(files []corev1.DownwardAPIVolumeFile, path *field.Path) {
		for i, file := range files {
			c.convertFieldRef(group, file.FieldRef, path.Child("downwardAPI", "items").Index(i))
		}
	}

	for i, volume := range group.template.Spec.Volumes {
		path := group.path.Child("spec", "volumes").Index(i)
		if volume.DownwardAPI != nil {
			convert(volume.DownwardAPI.Items, path)
		}
		if volume.Projected == nil {
			continue
		}
		for j, source := range volume.Projected.Sources {
			if source.DownwardAPI != nil {
				convert(source.DownwardAPI.Items, path.Child("projected", "sources").Index(j))
			}
		}
	}
}

// convertFieldRef points a reference to one of Training Operator's labels at an annotation with the
// same value. ref may be nil.
func (c *converter) convertFieldRef(group *podGroup, ref *corev1.ObjectFieldSelector, parent *field.Path) {
	if ref == nil || !strings.HasPrefix(ref.FieldPath, "metadata.labels[") {
		return
	}

	path := parent.Child("fieldRef", "fieldPath")
	label := operatorLabelRegexp.FindString(ref.FieldPath)
	setConstant := func(value string) {
		metav1.SetMetaDataAnnotation(&group.template.ObjectMeta, label, value)
		ref.FieldPath = annotationPath(label)
	}

	// The first Worker has the role master if there is no Master.
	replicaType := c.replicaType(group)
	rolesDiffer := label == jobRoleLabel && !c.hasMaster && c.nodes > 1

	switch {
	case !strings.HasPrefix(label, "training."):
		c.rejectOperatorLabel(group, label, path)
	case label == jobNameLabel:
		ref.FieldPath = annotationPath(jobset.JobSetNameKey)
	case label == operatorNameLabel:
		setConstant("pytorchjob-controller")
	case replicaType == "" || rolesDiffer:
		c.reject(path, ref.FieldPath, "no field of the pods has this label's value; use %s, "+
			"which is 0 in the Master and counts the Workers from 1, or from 0 if there is no Master",
			annotationPath(batchv1.JobCompletionIndexAnnotation))
	case label == replicaIndexLabel && c.isUniform():
		ref.FieldPath = annotationPath(batchv1.JobCompletionIndexAnnotation)
	case label == replicaIndexLabel:
		ref.FieldPath = annotationPath(jobset.JobIndexKey)
	case label == replicaTypeLabel:
		setConstant(replicaType)
	case replicaType == worker && c.hasMaster:
		setConstant("") // These pods have no role.
	default:
		setConstant(master)
	}
}

// replicaType returns the type of a group's replicas, or "" if it has both the Master and Workers.
func (c *converter) replicaType(group *podGroup) string {
	switch {
	case !c.isUniform():
		return group.name
	case c.hasMasterAndWorkers():
		return ""
	case c.hasMaster:
		return master
	}
	return worker
}
