package workdir

import (
	"context"
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
)

// claimVolumePrefix starts the names of the volumes that MountClaim adds.
const claimVolumePrefix = "trainjob-claim-"

// MountEmptyDir adds an emptyDir volume to a patch, and mounts it in the first container.
func MountEmptyDir(pod *trainer.PodSpecPatch, name, path string) {
	Mount(pod, corev1.VolumeMount{Name: name, MountPath: path}, corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}})
}

// MountClaim adds a mount of a claim to the patch of a pod that has the given volumes.
func MountClaim(pod *trainer.PodSpecPatch, volumes []corev1.Volume, claim string, target corev1.VolumeMount) {
	// A pod that has two volumes for one claim does not start.
	for _, volume := range slices.Concat(volumes, pod.Volumes) {
		if source := volume.PersistentVolumeClaim; source != nil && source.ClaimName == claim {
			target.Name = volume.Name
			pod.Containers[0].VolumeMounts = append(pod.Containers[0].VolumeMounts, target)

			return
		}
	}

	target.Name = fmt.Sprintf("%s%08x", claimVolumePrefix, crc32.ChecksumIEEE([]byte(claim))) // The claim's name can be too long.
	Mount(pod, target, corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}})
}

// Mount adds a volume to a patch, and mounts it in the first container.
func Mount(pod *trainer.PodSpecPatch, mount corev1.VolumeMount, source corev1.VolumeSource) {
	pod.Volumes = append(pod.Volumes, corev1.Volume{Name: mount.Name, VolumeSource: source})
	pod.Containers[0].VolumeMounts = append(pod.Containers[0].VolumeMounts, mount)
}

// FindClaim returns the claim of a volume, which must exist. It returns nil if source is nil, or
// the user cannot read the claim.
func FindClaim(ctx context.Context, c *cluster.Client, source *corev1.PersistentVolumeClaimVolumeSource) (*corev1.PersistentVolumeClaim, error) {
	if source == nil {
		return nil, nil
	}

	claim, err := c.Core.PersistentVolumeClaims(c.Namespace).Get(ctx, source.ClaimName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, fmt.Errorf(`claim %q not found: create it, or select one of "kubectl get pvc %s"`, source.ClaimName, c.Scope())
	}
	if err != nil {
		return nil, cluster.IgnoreForbidden(err)
	}

	return claim, nil
}

// AccessModes returns the ways in which a claim can be mounted. Its volume can have more than the claim requests.
func AccessModes(claim *corev1.PersistentVolumeClaim) []corev1.PersistentVolumeAccessMode {
	if len(claim.Status.AccessModes) > 0 {
		return claim.Status.AccessModes
	}

	return claim.Spec.AccessModes
}

// allowsManyWriters reports whether several nodes can write to a claim.
func allowsManyWriters(claim *corev1.PersistentVolumeClaim) bool {
	return slices.Contains(AccessModes(claim), corev1.ReadWriteMany)
}

// IsBelow reports whether a path in a container is inside of dir.
func IsBelow(file, dir string) bool { return strings.HasPrefix(path.Clean(file), dir+"/") }
