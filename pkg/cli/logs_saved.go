package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/savedlogs"
	"github.com/trainjob/controller/pkg/util/redact"
)

// addAttemptFlag adds --attempt. Call it after the other flags have been added.
func (l *logOptions) addAttemptFlag(cmd *cobra.Command) {
	cmd.Flags().Int32Var(&l.attempt, "attempt", 0, "Print the saved end of the log that explains why this attempt failed.")
	l.hasAttempt = func() bool { return cmd.Flags().Changed("attempt") }

	for _, other := range []string{"all-pods", "container", "follow", "index", "previous", "since"} {
		cmd.MarkFlagsMutuallyExclusive("attempt", other)
	}
}

// printAttempt prints the saved log of the attempt that --attempt selects.
func (l *logOptions) printAttempt(ctx context.Context, c *cluster, name string) error {
	job, err := c.get(ctx, name)
	if err != nil {
		return err
	}
	if latest := job.Status.Restarts + 1; l.attempt < 1 || l.attempt > latest {
		return fmt.Errorf("invalid --attempt value %d: must be between 1 and %d", l.attempt, latest)
	}

	log, err := c.savedLog(ctx, job, l.attempt)
	if err != nil {
		return err
	}

	return l.printSavedLog(log)
}

// printLogOfDeletedPod prints the saved log if the TrainJob has failed, and the pod that caused the failure is selected but no
// longer exists. It reports whether it has printed the log.
func (l *logOptions) printLogOfDeletedPod(ctx context.Context, c *cluster, job *trainer.TrainJob) bool {
	cause := job.Status.LastFailure
	if trainjob.TerminalState(job) != trainer.TrainJobFailed || cause == nil || !l.selectsCause(cause) {
		return false
	}

	if cause.Pod != "" {
		pod, err := c.core.CoreV1().Pods(c.namespace).Get(ctx, cause.Pod, metav1.GetOptions{})
		if err == nil && pod.DeletionTimestamp == nil {
			return false
		}
	}

	log, err := c.savedLog(ctx, job, cause.Attempt)
	if err != nil {
		return false
	}

	fmt.Fprintf(l.ErrOut, "The failed pod has been deleted. This is the saved log of attempt %d.\n", cause.Attempt)

	return l.printSavedLog(log) == nil
}

// selectsCause reports whether the flags include the container of a failure.
func (l *logOptions) selectsCause(cause *trainer.Failure) bool {
	if l.container != "" && l.container != cause.Container {
		return false
	}
	if l.index < 0 {
		return true
	}

	return cause.Index != nil && int(*cause.Index) == l.index
}

func (l *logOptions) printSavedLog(log string) error {
	lines := slices.Collect(strings.Lines(log))
	if l.tail >= 0 {
		lines = lines[max(int64(len(lines))-l.tail, 0):]
	}

	_, err := io.WriteString(l.Out, strings.Join(lines, ""))

	return err
}

// savedLog returns the saved log of an attempt, or an error that explains why there is none.
func (c *cluster) savedLog(ctx context.Context, job *trainer.TrainJob, attempt int32) (string, error) {
	logs, err := c.savedLogs(ctx, job)
	if err != nil {
		return "", err
	}

	log, found := logs[attempt]
	if !found {
		return "", fmt.Errorf("attempt %d of TrainJob %s/%s has no saved log: %s",
			attempt, job.Namespace, job.Name, explainMissingLog(job, attempt, logs))
	}

	return strings.TrimSuffix(redact.StripControl(log), "\n") + "\n", nil
}

// savedLogs returns all saved logs of a TrainJob.
func (c *cluster) savedLogs(ctx context.Context, job *trainer.TrainJob) (savedlogs.Logs, error) {
	if len(job.Status.Attempts) == 0 {
		return savedlogs.Logs{}, nil
	}

	cm, err := c.core.CoreV1().ConfigMaps(job.Namespace).Get(ctx, savedlogs.Name(job.Name), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return savedlogs.Logs{}, nil
	}
	if err != nil {
		return nil, err
	}

	return savedlogs.Decode(job, cm)
}

func explainMissingLog(job *trainer.TrainJob, attempt int32, logs savedlogs.Logs) string {
	records := job.Status.Attempts
	i := slices.IndexFunc(records, func(r trainer.AttemptRecord) bool { return r.Attempt == attempt })

	switch {
	case trainjob.Limits(job).BackoffLimit == nil:
		return "logs are saved only for a TrainJob with a backoffLimit"
	case i < 0 && attempt > job.Status.Restarts:
		return "omit --attempt to print the logs of the latest attempt"
	case i >= 0 && trainjob.IsDisruption(records[i].Category):
		return "a disruption ended it. " + collapseWhitespace(records[i].Message)
	case len(logs) > 0:
		return fmt.Sprintf("only attempts %v have one", logs.Attempts())
	}

	return "check that the container has terminationMessagePolicy FallbackToLogsOnError, that an administrator has not turned " +
		"saved logs off, and that the namespace has quota for a ConfigMap"
}
