package run

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/workdir"
	"github.com/trainjob/controller/pkg/trainjob"
)

// generateDirName returns a new directory each time. A deleted TrainJob of the same name may have
// left its results on the claim.
func generateDirName(job *trainer.TrainJob) string { return job.Name + "-" + rand.String(5) }

// renewWrapper makes the copy of a TrainJob unpack its code again, in a new directory unless the
// user has named one. It returns that directory, or nil if the TrainJob has none.
// runtimeImage is the current image of the runtime, or "" if it is unknown.
func renewWrapper(job *trainer.TrainJob, runtimeImage string) *launch.Workdir {
	settings, found := launch.GetSettings(job)
	if !found {
		return nil
	}

	settings.Name = job.Name
	if job.Spec.Trainer.Image == nil {
		settings.Image = runtimeImage
	}
	if settings.Workdir != nil && !settings.Workdir.Named {
		settings.Workdir.Dir = generateDirName(job)
	}

	job.Spec.Trainer.Command = settings.Wrapper()

	return settings.Workdir
}

// writableClaimMounts returns the mounts through which the training container can write to a claim.
func (p *plan) writableClaimMounts() []corev1.VolumeMount {
	writable := sets.New[string]()
	for _, volume := range slices.Concat(p.pod.Volumes, p.patch.Volumes) {
		if claim := volume.PersistentVolumeClaim; claim != nil && !claim.ReadOnly {
			writable.Insert(volume.Name)
		}
	}

	// JobSet adds the volumes for these.
	for _, policy := range p.runtime.Spec.Template.Spec.VolumeClaimPolicies {
		for _, template := range policy.Templates {
			writable.Insert(template.Name)
		}
	}

	mounts := slices.Concat(p.node().VolumeMounts, p.patch.Containers[0].VolumeMounts)

	return slices.DeleteFunc(mounts, func(mount corev1.VolumeMount) bool { return mount.ReadOnly || !writable.Has(mount.Name) })
}

// keepsFiles reports whether the launcher copies the saved files before a restart. A user who asks for
// retries has a script that resumes.
func (p *plan) keepsFiles() bool {
	limits := trainjob.Limits(trainjob.WithRunPolicy(p.job, p.runtime.Spec.RunPolicy))

	return p.workdir != nil && ptr.Deref(limits.BackoffLimit, 0) == 0
}

// describeOtherClaims returns the places beside the directory of --workdir in which the program can keep files.
func (p *plan) describeOtherClaims() []string {
	if p.workdir == nil {
		return nil
	}

	var places []string
	for _, mount := range p.writableClaimMounts() {
		claim := mount.Name // That of a template in volumeClaimPolicies.
		if source := p.findVolume(mount.Name).PersistentVolumeClaim; source != nil {
			claim = source.ClaimName
		}
		if mount.MountPath != launch.ClaimDir {
			places = append(places, fmt.Sprintf("claim %s at %s", claim, mount.MountPath))
		}
	}

	return places
}

// findVolume returns a volume of the training pods, or an empty one.
func (p *plan) findVolume(name string) corev1.Volume {
	for _, volume := range slices.Concat(p.patch.Volumes, p.pod.Volumes) {
		if volume.Name == name {
			return volume
		}
	}

	return corev1.Volume{}
}

// checkWorkdir verifies that all training pods can write to the claim of --workdir, unless the user
// cannot read the claim.
func checkWorkdir(ctx context.Context, c *cluster.Client, p *plan) error {
	if p.workdir == nil {
		return nil
	}

	claim, err := c.Core.PersistentVolumeClaims(c.Namespace).Get(ctx, p.workdir.Claim, metav1.GetOptions{})
	if err != nil {
		return cluster.IgnoreForbidden(err)
	}

	pods := p.objects.Nodes
	if p.objects.Elastic != nil {
		pods = p.objects.Elastic.MaxNodes
	}

	modes := workdir.AccessModes(claim)
	isWritable := slices.ContainsFunc(modes, func(mode corev1.PersistentVolumeAccessMode) bool { return mode != corev1.ReadOnlyMany })
	switch {
	case ptr.Deref(claim.Spec.VolumeMode, "") == corev1.PersistentVolumeBlock:
		return fmt.Errorf("invalid --workdir: claim %q is a block device: use a claim with volumeMode Filesystem", claim.Name)
	case !isWritable:
		return fmt.Errorf("invalid --workdir: claim %q has access modes %v: use a writable claim", claim.Name, modes)
	case pods > 1 && !slices.Contains(modes, corev1.ReadWriteMany):
		return fmt.Errorf("invalid --workdir: claim %q has access modes %v, so %d pods on different nodes cannot share it: "+
			"use a ReadWriteMany claim, or one pod", claim.Name, modes, pods)
	}

	return nil
}
