package workdir

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/trainjob"
)

// trainingPod is what a helper pod is derived from.
type trainingPod struct {
	// template is rendered, without host access.
	template *corev1.PodTemplateSpec
	// ofRuntime is the same template as the runtime has it. The TrainJob's author has no part in it.
	ofRuntime *corev1.PodTemplateSpec
	// queue is the TrainJob's Kueue queue, or "".
	queue string
}

// variants holds the forms of one helper pod, in the order in which to try them. They have the same name.
type variants struct {
	plain []*corev1.Pod
	// extended holds the plain ones with more of the runtime's settings.
	extended []*corev1.Pod
	// queue is the Kueue queue to join if Kueue insists on one, or "".
	queue string
}

// listVariants returns a helper pod, and the changes to it that some clusters require.
func listVariants(pod *corev1.Pod, training trainingPod) variants {
	// GKE Autopilot denies a pod that tolerates or prefers GPU nodes without requesting a GPU.
	withoutDevices := pod.DeepCopy()
	removeDevicePlacement(&withoutDevices.Spec, &training.template.Spec)

	// A LimitRange can deny a request far below the limit. A larger one may not fit on busy nodes.
	return extend([]*corev1.Pod{pod, withoutDevices, withFullCPURequest(pod), withFullCPURequest(withoutDevices)}, training)
}

// extend adds what a policy can require of every pod: the runtime's annotations, and last its priority
// class. A TrainJob's own annotations are never copied, because they can inject credentials.
func extend(plain []*corev1.Pod, training trainingPod) variants {
	v := variants{plain: plain, queue: training.queue}
	add := func(annotations map[string]string, class string) {
		for _, pod := range plain {
			pod = pod.DeepCopy()
			pod.Annotations = labels.Merge(pod.Annotations, annotations)
			pod.Spec.PriorityClassName = cmp.Or(pod.Spec.PriorityClassName, class)
			v.extended = append(v.extended, pod)
		}
	}

	annotations := maps.Clone(training.ofRuntime.Annotations)
	maps.DeleteFunc(annotations, func(key, _ string) bool { return isWorkloadLabel(key) })
	class := training.ofRuntime.Spec.PriorityClassName
	if len(annotations) > 0 {
		add(annotations, "")
	}
	if class != "" {
		add(nil, class)
	}
	if class != "" && len(annotations) > 0 {
		add(annotations, class)
	}

	return v
}

// withFullCPURequest returns a copy of a helper pod that requests as much CPU as its limit.
func withFullCPURequest(pod *corev1.Pod) *corev1.Pod {
	pod = pod.DeepCopy()
	resources := &pod.Spec.Containers[0].Resources
	resources.Requests[corev1.ResourceCPU] = resources.Limits[corev1.ResourceCPU]

	return pod
}

func (v variants) name() string { return v.plain[0].Name }

// admit returns the first variant that the cluster admits in a dry run, and the result of that dry run.
// The API server checks the quota last, so after trainjob.ExceededQuota, a later call can succeed.
func (v variants) admit(ctx context.Context, c *cluster.Client) (pod, admitted *corev1.Pod, _ error) {
	var denial error
	var injected string
	for i, pod := range slices.Concat(v.plain, v.extended) {
		admitted, err := c.Core.Pods(c.Namespace).Create(ctx, pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		if isDeniedByPolicy(err) {
			denial = err
			continue
		}
		if err != nil {
			return nil, nil, err
		}

		if isExtended := i >= len(v.plain); isExtended {
			if added := findInjected(pod, admitted); added != "" {
				injected = "; with the runtime's annotations or priority class, the cluster would add " + added
				continue
			}

			warnIfPreempts(c, admitted)
		}

		// Join the queue only if Kueue insists, because a queue with only GPU quota never admits it.
		if lacksQueue(admitted) && v.queue != "" {
			pod.Labels[trainer.LabelKueueQueueName] = v.queue
		}

		return pod, admitted, nil
	}

	return nil, nil, fmt.Errorf("%w%s. If your runs use --runtime, pass it here too. "+
		"Otherwise, an administrator can exempt the pods with the label %s from the policy", denial, injected, helperLabel)
}

// isDeniedByPolicy reports whether another variant may be admitted. Each policy engine has its own code for a denial.
func isDeniedByPolicy(err error) bool {
	if apierrors.IsForbidden(err) {
		lacksPermission := strings.Contains(err.Error(), `cannot create resource "pods"`)
		return !lacksPermission && !trainjob.ExceededQuota(err)
	}

	return apierrors.IsInvalid(err) || apierrors.IsBadRequest(err)
}

// findInjected describes a container or a volume that admission has added to a pod, or returns "".
// Either can bring credentials, and a sidecar can keep the pod from starting.
func findInjected(pod, admitted *corev1.Pod) string {
	for _, container := range slices.Concat(admitted.Spec.InitContainers, admitted.Spec.Containers) {
		if container.Name != trainer.ContainerNode {
			return fmt.Sprintf("container %q", container.Name)
		}
	}

	for _, volume := range admitted.Spec.Volumes {
		if !slices.ContainsFunc(pod.Spec.Volumes, func(own corev1.Volume) bool { return own.Name == volume.Name }) {
			return fmt.Sprintf("volume %q", volume.Name)
		}
	}

	return ""
}

func warnIfPreempts(c *cluster.Client, admitted *corev1.Pod) {
	class := admitted.Spec.PriorityClassName
	if class != "" && ptr.Deref(admitted.Spec.PreemptionPolicy, "") != corev1.PreemptNever {
		c.Warn(fmt.Sprintf("the pod has the priority class %q, so it can preempt pods with a lower priority", class))
	}
}
