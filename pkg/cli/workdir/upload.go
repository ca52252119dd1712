package workdir

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
)

// errHostFound ends the wait for a helper pod.
var errHostFound = errors.New("a running pod can take the upload")

// UploadTarget is the directory of a TrainJob that has not been created yet.
type UploadTarget struct {
	Job     *trainer.TrainJob
	Runtime *runtimesnapshot.Runtime
	Workdir *launch.Workdir
	// Claim is nil if the user cannot read it.
	Claim *corev1.PersistentVolumeClaim
}

// WithUploadPod calls use with a pod that can write to the target's claim, and the path of the claim
// in it. That is a new helper pod, unless a run has a claim that only one node can mount, or the
// helper pod would have to wait behind training.
func (o *Options) WithUploadPod(ctx context.Context, c *cluster.Client, target UploadTarget, use func(pod, root string) error) error {
	if err := checkExecPermission(ctx, c); err != nil {
		return err
	}

	objects, training, err := renderTrainingPod(target.Job, target.Runtime)
	if err != nil {
		return err
	}

	var found *host
	var reason string
	findHost := func(ctx context.Context, isQueued bool) error {
		claim := target.Workdir.Claim
		if isExclusive(target.Claim) { // An earlier run may be starting, and then has the claim until it ends.
			if hosts := listHosts(ctx, c, claim); len(hosts) > 0 {
				found, reason = &hosts[0], fmt.Sprintf("claim %s is not ReadWriteMany", claim)
			}
		} else if isQueued {
			found, reason = findSafeHost(ctx, c, claim, &training.template.Spec), "a pod for the upload would have to wait"
		}

		if found != nil {
			return errHostFound
		}

		return nil
	}

	if findHost(ctx, false) == nil {
		v, err := newUploadPod(ctx, c, target, objects, training)
		if err != nil {
			return err
		}

		err = o.withPod(ctx, c, v, findHost, func(pod *corev1.Pod) error { return use(pod.Name, launch.ClaimDir) })
		if !errors.Is(err, errHostFound) {
			return err
		}
	}

	o.Stderr.Printf("Uploading through pod %s, because %s\n", found.pod.Name, reason)

	return use(found.pod.Name, found.root)
}

// isExclusive reports whether a pod that uses a claim keeps other nodes from mounting it. claim can be nil.
func isExclusive(claim *corev1.PersistentVolumeClaim) bool {
	return claim != nil && claim.Status.Phase == corev1.ClaimBound && !allowsManyWriters(claim)
}

// newUploadPod returns a helper pod for an upload.
func newUploadPod(ctx context.Context, c *cluster.Client, target UploadTarget, objects *render.Objects, training trainingPod) (variants, error) {
	template := training.template
	for _, claim := range objects.VolumeClaims { // They are created with the TrainJob.
		template.Spec.Volumes = slices.DeleteFunc(template.Spec.Volumes, func(volume corev1.Volume) bool {
			return volume.PersistentVolumeClaim != nil && volume.PersistentVolumeClaim.ClaimName == claim.Name
		})
	}

	// An upload needs no dataset, which another node may have mounted.
	withoutDatasets := template.DeepCopy()
	withoutDatasets.Spec.Volumes = slices.DeleteFunc(withoutDatasets.Spec.Volumes, func(volume corev1.Volume) bool {
		return strings.HasPrefix(volume.Name, claimVolumePrefix)
	})

	helper := Helper{Command: "run", Memory: *resource.NewQuantity(uploadMemoryBytes, resource.BinarySI), Writable: true}
	pod := helper.newPod(withoutDatasets, target.Workdir)
	for _, volume := range pod.Spec.Volumes {
		claim, err := FindClaim(ctx, c, volume.PersistentVolumeClaim)
		if err != nil {
			return variants{}, err
		}

		if claim != nil && claim.Status.Phase != corev1.ClaimBound && !allowsManyWriters(claim) {
			pod = helper.newPod(template, target.Workdir)
			placeLikeTraining(pod, &template.Spec, training.queue)
			v := extend([]*corev1.Pod{pod}, training)

			return v, checkFirstPod(ctx, c, v, claim.Name)
		}
	}

	return listVariants(pod, training), nil
}

// placeLikeTraining lets a helper pod run only where a training pod can. Only a request for the same
// devices shows that a node has them, and only Kueue knows the nodes of a queue. queue can be "". See
// https://kubernetes.io/docs/concepts/storage/storage-classes/#volume-binding-mode.
func placeLikeTraining(pod *corev1.Pod, training *corev1.PodSpec, queue string) {
	pod.Spec.NodeSelector = training.NodeSelector
	pod.Spec.Affinity = nil
	if training.Affinity != nil {
		pod.Spec.Affinity = toAffinity(training.Affinity.NodeAffinity)
	}

	pod.Spec.RuntimeClassName = training.RuntimeClassName
	pod.Spec.PriorityClassName = training.PriorityClassName
	pod.Spec.Resources = training.Resources
	pod.Spec.ResourceClaims = training.ResourceClaims
	pod.Spec.Containers[0].Resources = trainjob.FindContainer(training.Containers, trainer.ContainerNode).Resources
	if queue != "" {
		pod.Labels[trainer.LabelKueueQueueName] = queue
	}
}

// checkFirstPod announces the pod that will bind a claim. It returns an error if Kueue would not keep
// that pod on the nodes of its queue.
func checkFirstPod(ctx context.Context, c *cluster.Client, v variants, claim string) error {
	if queue := v.queue; queue != "" {
		_, admitted, err := v.admit(ctx, c)
		if err == nil && !waitsForKueue(admitted) {
			return fmt.Errorf("claim %q is not bound yet, and Kueue does not manage plain pods, so an upload can tie the claim to a node "+
				`outside of queue %q: first repeat this command with --dir set to an empty directory, and "true" as the program`, claim, queue)
		}
	}

	c.Warn(fmt.Sprintf("claim %q is not bound yet, and stays with the node or zone of its first pod, "+
		"so this upload waits for the same nodes and resources as training", claim))

	return nil
}
