package jobset

import (
	"testing"
	"testing/synctest"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"

	"github.com/trainjob/controller/pkg/trainjob/savedlogs"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

func TestCauseFromLog(t *testing.T) {
	runWithFixture(t, "the attempt waits for the log, whose hardware error is not counted", func(t *testing.T, f *fixture) {
		const eccError = "CUDA error: uncorrectable ECC error encountered"
		respond := make(chan struct{})
		f.Kube.PrependReactor("get", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
			<-respond
			return action.GetSubresource() == "log", &runtime.Unknown{Raw: []byte("[rank5]: " + eccError + "\n")}, nil
		})

		f.Config.SaveLogs = true
		f.restart()
		f.setupTraining(withBackoffLimit)
		f.Delete(builders.Pod(f.jobSet(), "p1"))
		f.failJobSet(func(pod *corev1.Pod) {
			f.exited(134)(pod)
			pod.Name = "a-node-0-1"
			pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(f.failingJob(), batchv1.SchemeGroupVersion.WithKind("Job"))}
			pod.Spec.Containers = []corev1.Container{{Name: "node", TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError}}
		})

		delay, err := f.c.syncHandler(t.Context(), cache.MetaObjectToName(f.job()))
		f.Must(err)
		ct.Expect(t, "delay", 2*time.Second, delay)

		close(respond)
		synctest.Wait()
		f.ExpectRequests("get pods", "get configmaps", "create configmaps")
		ct.ExpectContains(t, f.configMap(savedlogs.Name("a")).Data["attempt-1.log"], eccError)

		f.sync(confirmedWrite...)
		f.ExpectEvents(`Warning NodeAvoided Node "node-p1"`,
			"Warning Restarted "+eccError+" (rank 5, node node-p1). Restarting after a node fault (attempt 2, 0 of 1 retries used)")
	})
}
