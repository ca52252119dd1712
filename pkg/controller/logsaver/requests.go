package logsaver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/errortext"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/pkg/trainjob/savedlogs"
	"github.com/trainjob/controller/pkg/util/logtail"
	"github.com/trainjob/controller/pkg/util/redact"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// tailLines is enough lines to fill a saved log, unless they are very short.
const tailLines = 1000

// source identifies a log.
type source struct {
	// pod is "" if the attempt has no suitable pod.
	pod string
	// container is "" for the pod's main container.
	container string
	// exitTime distinguishes the runs of a container, in Unix seconds. It is zero if the failure is not an exit.
	exitTime int64
}

// findSource returns the log of a possible root cause. If no single pod is at fault, as in some stalls, it selects the first
// pod of the trainer job, which usually prints the progress.
func findSource(a Attempt, cause *trainer.Failure) source {
	src := source{pod: cause.Pod, container: cause.Container}
	if cause.ExitCode != nil {
		src.exitTime = cause.Time.Unix()
	}

	i := trainjob.TrainerIndex(a.JobSet)
	if src.pod != "" || i < 0 {
		return src
	}

	for _, pod := range a.Children.Pods {
		isFirst := src.pod == "" || pod.Name < src.pod
		if isFirst && pod.ReplicatedJob == a.JobSet.Spec.ReplicatedJobs[i].Name {
			src.pod = pod.Name
		}
	}

	return src
}

// readLog returns a line that names the container, followed by the end of its log.
func (s *Saver) readLog(ctx context.Context, a Attempt, src source) (logtail.Tail, error) {
	if src.pod == "" {
		return logtail.Tail{}, errors.New("the attempt has no pods")
	}

	pods := s.config.KubeClient.CoreV1().Pods(a.Job.Namespace)
	pod, err := pods.Get(ctx, src.pod, metav1.GetOptions{})
	if err != nil {
		return logtail.Tail{}, err
	}

	container := src.container
	if container == "" {
		container = podinfo.MainContainer(pod)
	}
	if !belongsToJobs(pod, a.Children.Jobs) {
		return logtail.Tail{}, errors.New("the pod does not belong to the JobSet")
	}
	if !publishesLog(pod, container) {
		return logtail.Tail{}, errors.New("the container's terminationMessagePolicy is not FallbackToLogsOnError")
	}

	options := &corev1.PodLogOptions{
		Container:  container,
		Previous:   src.exitTime != 0 && runsAgain(pod, container),
		TailLines:  new(int64(tailLines)),
		Timestamps: true,
	}
	header := fmt.Sprintf("==> End of the log of pod %s, container %s <==\n", pod.Name, container)

	// Read more than is saved, because the stacks of a crash can be shortened.
	tail, err := logtail.Read(ctx, pods, pod.Name, options, 2*savedlogs.MaxBytes)
	if err != nil {
		return logtail.Tail{}, err
	}

	tail.Text = header + logtail.Shorten(errortext.OmitOtherThreads(tail.Text), savedlogs.MaxBytes-len(header))

	return tail, nil
}

// belongsToJobs reports whether one of the Jobs created a pod. A user who can only patch another pod could give it the
// labels and the owner in order to obtain its log, but not the name.
func belongsToJobs(pod *corev1.Pod, jobs []*podinfo.Job) bool {
	// The Job controller truncates a long name to fit the index and the random suffix.
	const keptNameLength = 50

	owner := metav1.GetControllerOfNoCopy(pod)

	return owner != nil && slices.ContainsFunc(jobs, func(job *podinfo.Job) bool {
		prefix := job.Name + "-"
		return job.UID == owner.UID && strings.HasPrefix(pod.Name, prefix[:min(len(prefix), keptNameLength)])
	})
}

// publishesLog reports whether a container already shows the end of its log to users who cannot read logs.
func publishesLog(pod *corev1.Pod, container string) bool {
	return slices.ContainsFunc(slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers), func(c corev1.Container) bool {
		return c.Name == container && c.TerminationMessagePolicy == corev1.TerminationMessageFallbackToLogsOnError
	})
}

// runsAgain reports whether the kubelet has restarted a container.
func runsAgain(pod *corev1.Pod, container string) bool {
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)

	return slices.ContainsFunc(statuses, func(s corev1.ContainerStatus) bool {
		return s.Name == container && s.State.Running != nil && s.LastTerminationState.Terminated != nil
	})
}

// substituteForLog returns what to save if a log cannot be read: the termination message, which the next failure replaces in
// the status. It returns "" if there is none.
func substituteForLog(cause *trainer.Failure, readErr error) string {
	if cause.ExitCode == nil || cause.Message == "" {
		return ""
	}

	return fmt.Sprintf("==> Termination message of pod %s, container %s (cannot read the log: %s) <==\n%s\n",
		cause.Pod, cause.Container, textutil.FirstLine(redact.Sanitize(readErr.Error())), cause.Message)
}

// writeLog adds a log to the TrainJob's ConfigMap. It never modifies a ConfigMap that the TrainJob does not control.
func (s *Saver) writeLog(ctx context.Context, job *trainer.TrainJob, attempt int32, log string) error {
	configMaps := s.config.KubeClient.CoreV1().ConfigMaps(job.Namespace)

	current, err := configMaps.Get(ctx, savedlogs.Name(job.Name), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		_, err = configMaps.Create(ctx, savedlogs.Encode(job, savedlogs.Logs{attempt: log}), metav1.CreateOptions{})
		return err
	}
	if err != nil {
		return err
	}

	logs, err := savedlogs.Decode(job, current)
	if err != nil {
		return err
	}
	logs.Add(attempt, log)

	patch, err := json.Marshal([]map[string]any{
		{"op": "add", "path": "/metadata/resourceVersion", "value": current.ResourceVersion}, // A precondition.
		{"op": "add", "path": "/data", "value": savedlogs.Encode(job, logs).Data},
	})
	if err != nil {
		return err
	}

	_, err = configMaps.Patch(ctx, current.Name, types.JSONPatchType, patch, metav1.PatchOptions{})

	return err
}
