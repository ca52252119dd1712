// Package stack tests TrainJobs together with the other cluster components: JobSet and its webhooks, the
// scheduler and kube-controller-manager. Nodes are simulated.
package stack

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/gitenv"
	"github.com/trainjob/controller/test/util/harness"
)

var env harness.Env

func TestMain(m *testing.M) {
	utilruntime.Must(gitenv.Clear())
	harness.SetParallelism(8)
	os.Exit(harness.MainWithSetup(m, cluster.FullStack(), &env, func(ctx context.Context) error {
		env.Flags = []string{"-v=4"} // for TestLog
		return errors.Join(env.ServeLogs(ctx, fakeLog), env.StartController(ctx))
	}))
}

// fakeLog returns the log output of a simulated container.
func fakeLog(pod, _ string) string {
	if strings.HasPrefix(pod, "hostile-") {
		return controlSequenceText
	}
	host := pod[:strings.LastIndex(pod, "-")]
	return fmt.Sprintf("%s: step 100, loss 2.31\n%[1]s: step 200, loss 1.87\n", host)
}

// releasePods removes the hold annotation from a TrainJob's training pods, which allows them to finish.
func releasePods(t *testing.T, namespace, job string) {
	t.Helper()
	env.ReleasePods(t, namespace, job, "node")
}

// childJobs returns a TrainJob's Jobs, keyed by replicated job name.
func childJobs(t *testing.T, namespace, job string) map[string]batchv1.Job {
	t.Helper()
	list, err := env.Core.BatchV1().Jobs(namespace).List(t.Context(), metav1.ListOptions{LabelSelector: jobset.JobSetNameKey + "=" + job})
	if err != nil {
		t.Fatal(err)
	}
	jobs := map[string]batchv1.Job{}
	for _, j := range list.Items {
		jobs[j.Labels[jobset.ReplicatedJobNameKey]] = j
	}
	return jobs
}

// expectNoRejectedWrites checks that the API server accepted all of the controller's writes in a namespace.
func expectNoRejectedWrites(t *testing.T, since cluster.AuditPosition, namespace string) {
	t.Helper()
	if rejected := harness.RejectedRequests(env.Writes(t, since, namespace)); rejected != "" {
		t.Errorf("unexpected rejected write requests: %s", rejected)
	}
}

// nodeSelectorPatch returns a runtime patch that sets the node selector of the training pods.
func nodeSelectorPatch(manager string, selector map[string]string) trainer.RuntimePatch {
	return builders.PodPatch(manager, "node", trainer.PodSpecPatch{NodeSelector: selector})
}
