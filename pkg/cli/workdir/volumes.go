package cli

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
)

// claimVolumePrefix starts the names of the volumes that mountClaim adds.
const claimVolumePrefix = "trainjob-claim-"

func mountEmptyDir(pod *trainer.PodSpecPatch, name, path string) {
	mount(pod, corev1.VolumeMount{Name: name, MountPath: path}, corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}})
}

// mountClaim adds a mount of a claim to the patch of a pod that has the given volumes.
func mountClaim(pod *trainer.PodSpecPatch, volumes []corev1.Volume, claim string, target corev1.VolumeMount) {
	// A pod that has two volumes for one claim does not start.
	for _, volume := range slices.Concat(volumes, pod.Volumes) {
		if source := volume.PersistentVolumeClaim; source != nil && source.ClaimName == claim {
			target.Name = volume.Name
			pod.Containers[0].VolumeMounts = append(pod.Containers[0].VolumeMounts, target)

			return
		}
	}

	target.Name = fmt.Sprintf("%s%08x", claimVolumePrefix, crc32.ChecksumIEEE([]byte(claim))) // The claim's name can be too long.
	mount(pod, target, corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}})
}

func mount(pod *trainer.PodSpecPatch, mount corev1.VolumeMount, source corev1.VolumeSource) {
	pod.Volumes = append(pod.Volumes, corev1.Volume{Name: mount.Name, VolumeSource: source})
	pod.Containers[0].VolumeMounts = append(pod.Containers[0].VolumeMounts, mount)
}

// findClaim returns the claim of a volume, which must exist. It returns nil if source is nil, or the user cannot read the claim.
func (c *cluster) findClaim(ctx context.Context, source *corev1.PersistentVolumeClaimVolumeSource) (*corev1.PersistentVolumeClaim, error) {
	if source == nil {
		return nil, nil
	}

	claim, err := c.core.CoreV1().PersistentVolumeClaims(c.namespace).Get(ctx, source.ClaimName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, fmt.Errorf(`claim %q not found: create it, or select one of "kubectl get pvc %s"`, source.ClaimName, c.scope())
	}
	if err != nil {
		return nil, ignoreForbidden(err)
	}

	return claim, nil
}

// isBelow reports whether a path in a container is inside of dir.
func isBelow(file, dir string) bool { return strings.HasPrefix(path.Clean(file), dir+"/") }
