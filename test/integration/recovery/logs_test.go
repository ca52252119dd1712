package recovery

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/savedlogs"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// podLogs maps the name of a pod on a shared node to a function that returns its log.
var podLogs sync.Map

func getPodLog(pod, _ string) string {
	if getLog, found := podLogs.Load(pod); found {
		return getLog.(func() string)()
	}

	return ""
}

// abortWithLog makes a pod fail without naming an error, and waits for the next attempt.
func (f fixture) abortWithLog(attempt int32, getLog func() string) *trainer.TrainJobStatus {
	f.t.Helper()
	_, pods := f.waitForAttempt(attempt)
	podLogs.Store(pods[1].Name, getLog)
	kubelet.exitContainer(pods[1], mainContainer, exit{code: 134, log: "Aborted"})

	status, _ := f.waitForAttempt(attempt + 1)
	if len(status.Attempts) != int(attempt) {
		f.t.Fatalf("got attempts %+v, want %d", status.Attempts, attempt)
	}

	return status
}

func (f fixture) waitForSavedLog(attempt int, part string) {
	f.t.Helper()
	f.waitUntil(fmt.Sprintf("a saved log that contains %q", part), func() bool {
		cm, err := env.Core.CoreV1().ConfigMaps(f.namespace).Get(f.t.Context(), savedlogs.Name(jobName), metav1.GetOptions{})
		return err == nil && strings.Contains(cm.Data[fmt.Sprintf("attempt-%d.log", attempt)], part)
	})
}

func TestSavedLogs(t *testing.T) {
	t.Parallel()
	hostileLog := func() string { return strings.Repeat("\x00\xff<", 1<<18) + "\n\x1b[2JHF_TOKEN=hunter2\n" }
	run := func(name string, test func(*testing.T, fixture)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newFixture(t, bundledRuntime(t, torchRuntime)))
		})
	}

	run("each attempt adds its log", func(_ *testing.T, f fixture) {
		f.abortWithLog(1, hostileLog)
		f.abortWithLog(2, func() string { return "second\n" })

		f.waitForSavedLog(2, "<==\nsecond\n")
		f.waitForSavedLog(1, "<\nHF_TOKEN=(masked)\n")
	})

	run("the first read fails", func(_ *testing.T, f fixture) {
		var reads atomic.Int32
		f.abortWithLog(1, func() string {
			if reads.Add(1) == 1 {
				panic(http.ErrAbortHandler)
			}
			return "second read\n"
		})

		f.waitForSavedLog(1, "<==\nsecond read\n")
	})

	run("the kubelet never responds", func(t *testing.T, f fixture) {
		f.abortWithLog(1, func() string {
			<-t.Context().Done()
			return ""
		})

		f.waitForSavedLog(1, "<==\nAborted\n")
	})

	run("the quota is full", func(t *testing.T, f fixture) {
		f.waitForAttempt(1)
		none := corev1.ResourceList{corev1.ResourceConfigMaps: resource.MustParse("0")}
		quotas := env.Core.CoreV1().ResourceQuotas(f.namespace)
		quota := &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Name: "full"}, Spec: corev1.ResourceQuotaSpec{Hard: none}}
		_, err := quotas.Create(t.Context(), quota, metav1.CreateOptions{})
		harness.Must(t, err)
		f.waitUntil("the quota to be enforced", func() bool {
			probe := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "probe"}}
			_, err := env.Core.CoreV1().ConfigMaps(f.namespace).Create(t.Context(), probe, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
			return err != nil && strings.Contains(err.Error(), "exceeded quota")
		})

		f.abortWithLog(1, hostileLog)

		f.waitForWarning(trainjob.EventLogNotSaved, "exceeded quota")
	})

	run("another ConfigMap has the name", func(t *testing.T, f fixture) {
		configMaps := env.Core.CoreV1().ConfigMaps(f.namespace)
		foreign := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: savedlogs.Name(jobName)}}
		before, err := configMaps.Create(t.Context(), foreign, metav1.CreateOptions{})
		harness.Must(t, err)

		f.abortWithLog(1, hostileLog)

		f.waitForWarning(trainjob.EventLogNotSaved, "does not belong to this TrainJob")
		after, err := configMaps.Get(t.Context(), foreign.Name, metav1.GetOptions{})
		harness.Must(t, err)
		if after.ResourceVersion != before.ResourceVersion {
			t.Errorf("the ConfigMap was modified: %v", after)
		}
	})
}

func TestLogAtDeadline(t *testing.T) {
	t.Parallel()
	f := newFixture(t, bundledRuntime(t, torchRuntime), builders.Deadline(harness.OneDay))
	_, pods := f.waitForAttempt(1)
	podLogs.Store(pods[0].Name, func() string { return "step 41\n" })

	env.ExpireDeadline(t, f.namespace, jobName)

	status := f.waitForFinished(trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded)
	if len(status.Attempts) != 1 || status.Attempts[0].Reason != trainer.ReasonDeadlineExceeded {
		t.Errorf("got attempts %+v, want one that the deadline has ended", status.Attempts)
	}
	f.waitForSavedLog(1, "<==\nstep 41\n")
}
