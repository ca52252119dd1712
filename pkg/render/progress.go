package render

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
)

// Names of the environment variables and the volume that training code uses to reach the progress server.
// They match the names used by Kubeflow Trainer.
const (
	EnvProgressURL   = "KUBEFLOW_TRAINER_SERVER_URL"
	EnvProgressCA    = "KUBEFLOW_TRAINER_SERVER_CA_CERT"
	EnvProgressToken = "KUBEFLOW_TRAINER_SERVER_TOKEN"

	ProgressVolume    = "kubeflow-trainer-token"
	ProgressMountPath = "/var/run/secrets/kubeflow/trainer"
)

const (
	caFile               = "ca.crt"
	caConfigMapSuffix    = "-tls-config"
	tokenFile            = "token"
	tokenLifetimeSeconds = 3600
)

// EnableProgressReporting configures the containers of the trainer job, if there is one, to report to the
// progress server at the given base URL. It overrides existing entries with the same names.
func (o *Objects) EnableProgressReporting(job *trainer.TrainJob, server string) {
	rjob := trainjob.FindReplicatedJob(&o.JobSet.Spec, o.TrainerJob)
	if rjob == nil {
		return
	}

	metav1.SetMetaDataAnnotation(&o.JobSet.ObjectMeta, trainer.AnnotationProgress, "true")

	volume := corev1.Volume{Name: ProgressVolume}
	volume.Projected = &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{
		{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{
			Audience:          trainjob.ProgressAudience(job.Namespace, job.Name),
			ExpirationSeconds: new(int64(tokenLifetimeSeconds)),
			Path:              tokenFile,
		}},
		{ConfigMap: &corev1.ConfigMapProjection{
			LocalObjectReference: corev1.LocalObjectReference{Name: CABundleConfigMapName(job.Name)},
			Items:                []corev1.KeyToPath{{Key: caFile, Path: caFile}},
			Optional:             new(true), // Progress reporting must never block a pod.
		}},
	}}

	pod := &rjob.Template.Spec.Template.Spec
	pod.Volumes = upsert(pod.Volumes, []corev1.Volume{volume}, volumeName)
	for i := range pod.Containers {
		container := &pod.Containers[i]
		container.Env = injectEnv(container.Env, []corev1.EnvVar{
			{Name: EnvProgressURL, Value: server + trainjob.ProgressPath(job.Namespace, job.Name)},
			{Name: EnvProgressCA, Value: ProgressMountPath + "/" + caFile},
			{Name: EnvProgressToken, Value: ProgressMountPath + "/" + tokenFile},
		})
		mount := corev1.VolumeMount{Name: ProgressVolume, MountPath: ProgressMountPath, ReadOnly: true}
		container.VolumeMounts = upsert(container.VolumeMounts, []corev1.VolumeMount{mount}, mountPath)
	}
}

// CABundleConfigMapName returns the name of the ConfigMap that holds the progress server's CA bundle for a
// TrainJob.
func CABundleConfigMapName(job string) string { return job + caConfigMapSuffix }

// CABundleConfigMap returns the ConfigMap that holds the given PEM CA bundle for a TrainJob.
func CABundleConfigMap(job *trainer.TrainJob, pem string) *corev1.ConfigMap {
	return newConfigMap(job, CABundleConfigMapName(job.Name), map[string]string{caFile: pem})
}
