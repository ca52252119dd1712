package render

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
)

// GateSteps makes the containers of the given replicated jobs wait for the TrainJob's gate. It is
// not part of Render, because only a controller that has created the gate can open it.
func (o *Objects) GateSteps(job *trainer.TrainJob, steps []string) {
	name := trainjob.GateName(job)
	metav1.SetMetaDataAnnotation(&o.JobSet.ObjectMeta, trainjob.AnnotationGate, name)

	for _, step := range steps {
		pod := &trainjob.FindReplicatedJob(&o.JobSet.Spec, step).Template.Spec.Template.Spec
		for _, containers := range [][]corev1.Container{pod.InitContainers, pod.Containers} {
			for i := range containers {
				key := &corev1.ConfigMapKeySelector{LocalObjectReference: corev1.LocalObjectReference{Name: name}, Key: trainjob.GateKey}
				gate := corev1.EnvVar{Name: trainjob.GateKey, ValueFrom: &corev1.EnvVarSource{ConfigMapKeyRef: key}}
				containers[i].Env = injectEnv(containers[i].Env, []corev1.EnvVar{gate})
			}
		}
	}
}

// GateConfigMap returns the closed gate of a TrainJob.
func GateConfigMap(job *trainer.TrainJob) *corev1.ConfigMap {
	return newConfigMap(job, trainjob.GateName(job), nil)
}
