package render

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// maxVolumeClaims limits the claims that the controller creates for a TrainJob, because each costs
// an API request per attempt.
const maxVolumeClaims = 50

// keyPrebuiltWorkload is the label or annotation with which MultiKueue links a copy to its Workload. The name
// depends on the UID of the original TrainJob.
const keyPrebuiltWorkload = "kueue.x-k8s.io/prebuilt-workload-name"

var volumeClaimPoliciesPath = field.NewPath("spec", "template", "spec", "volumeClaimPolicies")

// ValidateVolumeClaims checks that each template in volumeClaimPolicies is mounted, and shares its
// name with neither a volume nor another template.
func ValidateVolumeClaims(spec *jobset.JobSetSpec) field.ErrorList {
	mounts := sets.New[string]()
	volumes := sets.New[string]()
	for i := range spec.ReplicatedJobs {
		pod := &spec.ReplicatedJobs[i].Template.Spec.Template.Spec
		mounts.Insert(MountedVolumes(pod.InitContainers, pod.Containers).UnsortedList()...)
		for _, volume := range pod.Volumes {
			volumes.Insert(volume.Name)
		}
	}

	var errs field.ErrorList
	templates := sets.New[string]()
	for i, policy := range spec.VolumeClaimPolicies {
		for k, claim := range policy.Templates {
			path := volumeClaimPoliciesPath.Index(i).Child("templates").Index(k).Child("metadata", "name")
			name := textutil.TruncateValue(claim.Name, maxValueBytes)
			if volumes.Has(claim.Name) {
				errs = append(errs, field.Invalid(path, name, "must not match the name of a volume in a pod template"))
			}
			if templates.Has(claim.Name) {
				errs = append(errs, field.Invalid(path, name, "must not match the name of another template"))
			}
			if !mounts.Has(claim.Name) {
				errs = append(errs, field.Invalid(path, name, "must match a volumeMount in at least one container").WithOrigin(OriginPatchable))
			}
			templates.Insert(claim.Name)
		}
	}

	return errs
}

// extractVolumeClaims replaces the JobSet's volumeClaimPolicies with plain volumes, and returns the
// claims that they refer to. The claims are those that JobSet would create, except that they
// outlive the JobSet.
func extractVolumeClaims(js *jobset.JobSet, job *trainer.TrainJob) ([]*corev1.PersistentVolumeClaim, field.ErrorList) {
	if errs := ValidateVolumeClaims(&js.Spec); len(errs) > 0 {
		return nil, errs
	}

	var claims []*corev1.PersistentVolumeClaim
	var volumes []corev1.Volume
	for _, policy := range js.Spec.VolumeClaimPolicies {
		for i := range policy.Templates {
			claim := newVolumeClaim(job, &policy.Templates[i])
			switch {
			case outlivesCopy(policy, job):
				metav1.SetMetaDataAnnotation(&claim.ObjectMeta, trainer.AnnotationMultiKueueWorkload, multiKueueWorkload(job))
			case trainjob.DeletesClaims(policy):
				claim.OwnerReferences = []metav1.OwnerReference{trainjob.OwnerReference(job)}
			}
			claims = append(claims, claim)
			volumes = append(volumes, corev1.Volume{
				Name:         policy.Templates[i].Name,
				VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim.Name}},
			})
		}
	}
	if len(claims) > maxVolumeClaims {
		err := field.TooMany(volumeClaimPoliciesPath, len(claims), maxVolumeClaims)
		err.Detail += " in all of its templates lists, because the TrainJob has a backoffLimit or uses MultiKueue"
		return nil, field.ErrorList{err}
	}

	js.Spec.VolumeClaimPolicies = nil
	for i := range js.Spec.ReplicatedJobs {
		pod := &js.Spec.ReplicatedJobs[i].Template.Spec.Template.Spec
		mounts := MountedVolumes(pod.InitContainers, pod.Containers)
		for _, volume := range volumes {
			if mounts.Has(volume.Name) {
				pod.Volumes = append(pod.Volumes, *volume.DeepCopy())
			}
		}
	}

	return claims, nil
}

// outlivesCopy reports whether the claims of a policy stay by default. MultiKueue deletes its copy of a
// TrainJob as soon as it finishes, before the user can fetch the results.
func outlivesCopy(policy jobset.VolumeClaimPolicy, job *trainer.TrainJob) bool {
	return policy.RetentionPolicy == nil && multiKueueWorkload(job) != ""
}

func hasClaimsThatOutliveCopy(js *jobset.JobSet, job *trainer.TrainJob) bool {
	return slices.ContainsFunc(js.Spec.VolumeClaimPolicies, func(policy jobset.VolumeClaimPolicy) bool { return outlivesCopy(policy, job) })
}

// multiKueueWorkload returns the name of the Workload for which MultiKueue has created a TrainJob in a
// worker cluster, or "" for any other TrainJob.
func multiKueueWorkload(job *trainer.TrainJob) string {
	if job.Labels[trainer.LabelMultiKueueOrigin] == "" {
		return ""
	}
	return cmp.Or(job.Annotations[keyPrebuiltWorkload], job.Labels[keyPrebuiltWorkload])
}

// newVolumeClaim returns a claim without an owner. It shares memory with the template.
func newVolumeClaim(job *trainer.TrainJob, template *corev1.PersistentVolumeClaim) *corev1.PersistentVolumeClaim {
	claim := &corev1.PersistentVolumeClaim{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "PersistentVolumeClaim"},
		ObjectMeta: metav1.ObjectMeta{
			Name:        volumeClaimName(template, job.Name),
			Namespace:   job.Namespace,
			Labels:      template.Labels,
			Annotations: template.Annotations,
		},
		Spec: template.Spec,
	}
	metav1.SetMetaDataLabel(&claim.ObjectMeta, jobset.JobSetNameKey, job.Name)
	metav1.SetMetaDataLabel(&claim.ObjectMeta, trainer.LabelTrainJobName, job.Name)
	metav1.SetMetaDataAnnotation(&claim.ObjectMeta, trainer.AnnotationTrainJobUID, string(job.UID))

	return claim
}

// MountedVolumes returns the names of the volumes that the containers mount.
func MountedVolumes(lists ...[]corev1.Container) sets.Set[string] {
	names := sets.New[string]()
	for _, container := range slices.Concat(lists...) {
		for _, mount := range container.VolumeMounts {
			names.Insert(mount.Name)
		}
	}

	return names
}

func mountsHostPath(pod *corev1.PodSpec) bool {
	mounts := MountedVolumes(pod.InitContainers, pod.Containers)
	return slices.ContainsFunc(pod.Volumes, func(volume corev1.Volume) bool { return volume.HostPath != nil && mounts.Has(volume.Name) })
}

// VolumeClaimNames returns the names of the claims that JobSet creates from the volumeClaimPolicies
// of js. It returns only the first 50, so that a caller can afford to read each claim.
func VolumeClaimNames(js *jobset.JobSet) []string {
	var names []string
	for _, policy := range js.Spec.VolumeClaimPolicies {
		for i := range policy.Templates {
			names = append(names, volumeClaimName(&policy.Templates[i], js.Name))
		}
	}

	return names[:min(len(names), maxVolumeClaims)]
}

func volumeClaimName(template *corev1.PersistentVolumeClaim, jobSetName string) string {
	return template.Name + "-" + jobSetName
}
