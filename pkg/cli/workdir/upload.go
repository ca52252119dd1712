package workdir

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
)

// errClaimTaken ends the wait for a helper pod.
var errClaimTaken = errors.New("a run has started on the claim")

// UploadTarget is the directory of a TrainJob that has not been created yet.
type UploadTarget struct {
	Job     *trainer.TrainJob
	Runtime *runtimesnapshot.Runtime
	Workdir *launch.Workdir
	// Claim is nil if the user cannot read it.
	Claim *corev1.PersistentVolumeClaim
}

// WithUploadPod calls use with a pod that can write to the target's claim, and the path of the claim
// in it. That is a new helper pod, unless a run has a claim that only one node can mount.
func (o *Options) WithUploadPod(ctx context.Context, c *cluster.Client, target UploadTarget, use func(pod, root string) error) error {
	if err := checkExecPermission(ctx, c); err != nil {
		return err
	}

	for {
		if pod, root := findClaimHolder(ctx, c, target.Claim); pod != "" {
			o.Stderr.Printf("Uploading through pod %s, because claim %s is not ReadWriteMany\n", pod, target.Claim.Name)
			return use(pod, root)
		}

		pod, err := newUploadPod(ctx, c, target)
		if err != nil {
			return err
		}

		// An earlier run may be starting, and then has the claim until it ends.
		giveUp := func(ctx context.Context) error {
			if pod, _ := findClaimHolder(ctx, c, target.Claim); pod != "" {
				return errClaimTaken
			}
			return nil
		}

		err = o.withPod(ctx, c, pod, giveUp, func(pod *corev1.Pod) error { return use(pod.Name, launch.ClaimDir) })
		if !errors.Is(err, errClaimTaken) {
			return err
		}
	}
}

// findClaimHolder returns the name of a running pod of the run command that keeps other nodes from
// mounting a claim, and the path of the claim in it. The name is "" if there is none. claim can be nil.
func findClaimHolder(ctx context.Context, c *cluster.Client, claim *corev1.PersistentVolumeClaim) (name, root string) {
	if claim == nil || claim.Status.Phase != corev1.ClaimBound || allowsManyWriters(claim) {
		return "", ""
	}

	// After an error, the helper pod may still be able to mount the claim.
	pods, _ := c.ListPods(ctx, metav1.ListOptions{LabelSelector: jobset.JobSetNameKey, FieldSelector: "status.phase=Running"})
	for _, pod := range pods {
		if !runsLauncher(&pod) {
			continue
		}

		if root := findWritableMount(&pod.Spec, claim.Name); root != "" {
			return pod.Name, root
		}
	}

	return "", ""
}

// findWritableMount returns the path at which the training container can write to all of a claim, or "".
func findWritableMount(pod *corev1.PodSpec, claim string) string {
	for _, volume := range pod.Volumes {
		if source := volume.PersistentVolumeClaim; source == nil || source.ClaimName != claim || source.ReadOnly {
			continue
		}

		for _, mount := range trainjob.FindContainer(pod.Containers, trainer.ContainerNode).VolumeMounts {
			if mount.Name == volume.Name && !mount.ReadOnly && mount.SubPath == "" && mount.SubPathExpr == "" {
				return mount.MountPath
			}
		}
	}

	return ""
}

// newUploadPod returns a helper pod for an upload.
func newUploadPod(ctx context.Context, c *cluster.Client, target UploadTarget) (*corev1.Pod, error) {
	objects, template, err := cluster.RenderTrainingPod(target.Job, target.Runtime)
	if err != nil {
		return nil, err
	}

	training := &template.Spec
	removeHostAccess(training, &target.Runtime.Spec)
	for _, claim := range objects.VolumeClaims { // They are created with the TrainJob.
		training.Volumes = slices.DeleteFunc(training.Volumes, func(volume corev1.Volume) bool {
			return volume.PersistentVolumeClaim != nil && volume.PersistentVolumeClaim.ClaimName == claim.Name
		})
	}

	// An upload needs no dataset, which another node may have mounted.
	withoutDatasets := template.DeepCopy()
	withoutDatasets.Spec.Volumes = slices.DeleteFunc(withoutDatasets.Spec.Volumes, func(volume corev1.Volume) bool {
		return strings.HasPrefix(volume.Name, claimVolumePrefix)
	})

	helper := Helper{Command: "run", Memory: resource.MustParse("128Mi"), Writable: true}
	pod := helper.newPod(withoutDatasets, target.Workdir)
	queue := target.Job.Labels[trainer.LabelKueueQueueName]
	for _, volume := range pod.Spec.Volumes {
		claim, err := FindClaim(ctx, c, volume.PersistentVolumeClaim)
		if err != nil {
			return nil, err
		}

		if claim != nil && claim.Status.Phase != corev1.ClaimBound && !allowsManyWriters(claim) {
			pod = helper.newPod(template, target.Workdir)
			placeLikeTraining(pod, training, queue)

			return pod, checkFirstPod(ctx, c, pod, claim.Name)
		}
	}

	return adaptToAdmission(ctx, c, pod, training, queue), nil
}

// placeLikeTraining lets a helper pod run only where a training pod can. Only a request for the same
// devices shows that a node has them, and only Kueue knows the nodes of a queue. queue can be "". See
// https://kubernetes.io/docs/concepts/storage/storage-classes/#volume-binding-mode.
func placeLikeTraining(pod *corev1.Pod, training *corev1.PodSpec, queue string) {
	pod.Spec.NodeSelector = training.NodeSelector
	pod.Spec.Affinity = nil
	if training.Affinity != nil {
		pod.Spec.Affinity = &corev1.Affinity{NodeAffinity: training.Affinity.NodeAffinity}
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
func checkFirstPod(ctx context.Context, c *cluster.Client, pod *corev1.Pod, claim string) error {
	if queue := pod.Labels[trainer.LabelKueueQueueName]; queue != "" {
		admitted, err := c.Core.Pods(c.Namespace).Create(ctx, pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		if err == nil && !waitsForKueue(admitted) {
			return fmt.Errorf("claim %q is not bound yet, and Kueue does not manage plain pods, so an upload can tie the claim to a node "+
				`outside of queue %q: first repeat this command with --dir set to an empty directory, and "true" as the program`, claim, queue)
		}
	}

	c.Warn(fmt.Sprintf("claim %q is not bound yet, and stays with the node or zone of its first pod, "+
		"so this upload waits for the same nodes and resources as training", claim))

	return nil
}
