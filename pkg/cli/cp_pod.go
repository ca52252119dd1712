package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/wait"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/render/framework"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
)

const (
	// copyPodName is the value of the pod's name label, and the prefix of its name.
	copyPodName = "trainjob-cp"
	// copyPodStartTimeout allows for a new node and a large image.
	copyPodStartTimeout = 20 * time.Minute
	// copyPodDeadlineSeconds ends a pod that is left behind and whose container cannot start.
	copyPodDeadlineSeconds = 24 * 60 * 60
)

// idleScript ends a pod that is left behind. It exits once it has been the container's only process for a minute.
const idleScript = `import os, signal, time
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
idle = 0
while idle < 60:
    time.sleep(1)
    idle = 0 if sum(name.isdigit() for name in os.listdir("/proc")) > 1 else idle + 1
`

// fatalWaitingReasons lists the reasons for which a container does not start without a change.
var fatalWaitingReasons = []string{"ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull", "CreateContainerConfigError", "CreateContainerError"}

// getTrainingPod returns the spec of a TrainJob's training pods. If job is nil, the flags describe the TrainJob.
func (o *copyOptions) getTrainingPod(ctx context.Context, c *cluster, job *trainer.TrainJob) (*corev1.PodSpec, error) {
	var runtime *runtimesnapshot.Runtime
	var err error
	if job != nil {
		_, runtime, err = c.getSnapshot(ctx, job.Name)
	} else {
		job = &trainer.TrainJob{}
		if o.file != "" {
			if err := o.readTemplate(o.file, job); err != nil {
				return nil, err
			}
		}

		job.Name = copyPodName
		job.Namespace = c.namespace
		runtime, err = c.resolveRuntime(ctx, job, o.runtime)
	}
	if err != nil {
		return nil, err
	}

	_, pod, err := renderTrainingPod(job, runtime)

	return pod, err
}

// newCopyPod returns a pod that can read what a training pod has written, but has none of its devices or credentials.
// workdir can be nil.
func newCopyPod(training *corev1.PodSpec, workdir *launch.Workdir) *corev1.Pod {
	node := framework.FindContainer(training.Containers, trainer.ContainerNode)
	storage := &trainer.PodSpecPatch{Containers: []trainer.ContainerPatch{{}}}
	for _, target := range node.VolumeMounts {
		i := slices.IndexFunc(training.Volumes, func(volume corev1.Volume) bool { return volume.Name == target.Name })
		if i < 0 || !isNeededForCopy(training.Volumes[i], target.MountPath) {
			continue
		}

		if !slices.ContainsFunc(storage.Volumes, func(volume corev1.Volume) bool { return volume.Name == target.Name }) {
			storage.Volumes = append(storage.Volumes, training.Volumes[i])
		}

		target.ReadOnly = true
		storage.Containers[0].VolumeMounts = append(storage.Containers[0].VolumeMounts, target)
	}

	if workdir != nil {
		mountClaim(storage, nil, workdir.Claim, corev1.VolumeMount{MountPath: launch.ClaimDir, ReadOnly: true})
	}

	resources := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1"), corev1.ResourceMemory: resource.MustParse("256Mi")}
	requests := withResource(resources.DeepCopy(), corev1.ResourceCPU, resource.MustParse("100m"))
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Name:   copyPodName + "-" + rand.String(10),
			Labels: map[string]string{"app.kubernetes.io/name": copyPodName},
		},
		Spec: corev1.PodSpec{
			Containers: []corev1.Container{{
				Name:            trainer.ContainerNode,
				Image:           node.Image,
				ImagePullPolicy: node.ImagePullPolicy,
				Command:         []string{"python3", "-I", "-S", "-c", idleScript},
				Env:             slices.DeleteFunc(slices.Clone(node.Env), func(env corev1.EnvVar) bool { return env.Name != "PATH" }),
				Resources:       corev1.ResourceRequirements{Requests: requests, Limits: resources},
				SecurityContext: node.SecurityContext,
				VolumeMounts:    storage.Containers[0].VolumeMounts,
			}},
			Volumes:                      storage.Volumes,
			RestartPolicy:                corev1.RestartPolicyNever,
			ActiveDeadlineSeconds:        new(int64(copyPodDeadlineSeconds)),
			SecurityContext:              training.SecurityContext,
			HostUsers:                    training.HostUsers,
			ServiceAccountName:           training.ServiceAccountName,
			AutomountServiceAccountToken: new(false),
			ImagePullSecrets:             training.ImagePullSecrets,
			NodeSelector:                 training.NodeSelector,
			Tolerations:                  training.Tolerations,
		},
	}

	if training.Affinity != nil {
		pod.Spec.Affinity = &corev1.Affinity{NodeAffinity: training.Affinity.NodeAffinity}
	}

	return pod
}

// isNeededForCopy reports whether a volume of a training pod is storage that is part of the working directory, or that the
// runtime mounts. The latter can hold Python itself.
func isNeededForCopy(volume corev1.Volume, mountPath string) bool {
	if strings.HasPrefix(volume.Name, claimVolumePrefix) || mountPath == launch.ClaimDir {
		return isBelow(mountPath, launch.CodeDir)
	}

	return volume.PersistentVolumeClaim != nil || volume.NFS != nil || volume.HostPath != nil
}

func mountsBelow(pod *corev1.Pod, dir string) bool {
	return slices.ContainsFunc(pod.Spec.Containers[0].VolumeMounts, func(mount corev1.VolumeMount) bool { return isBelow(mount.MountPath, dir) })
}

// startCopyPod creates a pod and waits until it runs.
func (o *copyOptions) startCopyPod(ctx context.Context, c *cluster, pod *corev1.Pod) error {
	// If the request were interrupted, the API server could create the pod after its deletion.
	createCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()

	pods := c.core.CoreV1().Pods(c.namespace)
	if _, err := pods.Create(createCtx, pod, metav1.CreateOptions{FieldManager: fieldManager}); err != nil {
		return fmt.Errorf("failed to create a pod that mounts the directory: %w", err)
	}

	o.stderr.printf("Starting pod %s\n", pod.Name)

	err := wait.PollUntilContextTimeout(ctx, 500*time.Millisecond, copyPodStartTimeout, false, func(ctx context.Context) (bool, error) {
		current, err := pods.Get(ctx, pod.Name, metav1.GetOptions{})
		if isOutage(err) {
			return false, nil
		}
		if err != nil {
			return false, err
		}

		for _, condition := range current.Status.Conditions {
			if condition.Type == corev1.PodScheduled && condition.Status == corev1.ConditionFalse {
				c.warn("the pod is not scheduled yet: " + condition.Message)
			}
		}

		switch state := getContainerStatus(current, trainer.ContainerNode).State; {
		case state.Waiting != nil && slices.Contains(fatalWaitingReasons, state.Waiting.Reason):
			return false, fmt.Errorf("%s: %s; to use another image, pass --image", state.Waiting.Reason, state.Waiting.Message)
		case state.Terminated != nil:
			return false, fmt.Errorf("%s: %s; to use another image, pass --image", state.Terminated.Reason, state.Terminated.Message)
		case current.Status.Phase == corev1.PodFailed:
			return false, fmt.Errorf("%s: %s", current.Status.Reason, current.Status.Message)
		default:
			return state.Running != nil, nil
		}
	})
	if wait.Interrupted(err) {
		return fmt.Errorf(`pod %s did not start within %s: see "kubectl events -n %s --for pod/%[1]s"`, pod.Name, copyPodStartTimeout, c.namespace)
	}
	if err != nil {
		return fmt.Errorf("pod %s did not start: %w", pod.Name, err)
	}

	return nil
}

// deleteCopyPod deletes a pod, even if ctx is canceled.
func (c *cluster) deleteCopyPod(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()

	pods := c.core.CoreV1().Pods(c.namespace)
	err := pods.Delete(ctx, name, metav1.DeleteOptions{GracePeriodSeconds: new(int64(1))})
	if err == nil || apierrors.IsNotFound(err) {
		return
	}

	// A user who may not delete pods usually could not create this one either.
	if _, getErr := pods.Get(ctx, name, metav1.GetOptions{}); !apierrors.IsNotFound(getErr) && !apierrors.IsForbidden(getErr) {
		c.warn(fmt.Sprintf("failed to delete pod %s, which stops by itself: %v", name, err))
	}
}
