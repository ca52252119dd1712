package reports

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/harness"
)

// said is a body as the callback of transformers writes it: times with microseconds, and
// all metrics as text.
func said(percent int) string {
	return fmt.Sprintf(`{"trainerStatus": {"lastUpdatedTime": %q, "progressPercentage": %d, "estimatedRemainingSeconds": 7956, `+
		`"metrics": [{"name": "loss", "value": "0.2347"}, {"name": "learning_rate", "value": "4.2e-05"}, {"name": "current_step", "value": "1200"}]}}`,
		time.Now().UTC().Format("2006-01-02T15:04:05.000000+00:00"), percent)
}

// awaitProgress waits until `kubectl get tj` shows a percentage beside the state.
func awaitProgress(t *testing.T, namespace, job, percent string) {
	t.Helper()
	harness.Eventually(t, harness.Soon, func() string {
		lines := strings.Split(env.Kubectl(t, "get", "tj", job, "--namespace", namespace), "\n")
		columns, values := strings.Fields(lines[0]), strings.Fields(lines[1])
		if at := slices.Index(columns, "PROGRESS"); at != slices.Index(columns, "STATE")+1 || values[at] != percent {
			return strings.Join(lines, "\n")
		}
		return ""
	})
}

func TestWhatTrainingCodeReportsIsShownByKubectl(t *testing.T) {
	t.Parallel()
	namespace, all := running(t, "bert")
	pods := all["bert"]
	for i, percent := range []int{45, 46} { // any rank may
		code, answer := reporterIn(t, &pods[i]).reports(t, said(percent))
		if code != http.StatusOK || !strings.Contains(answer, `"loss"`) {
			t.Fatalf("%s: %d %s, want 200 and what was said", pods[i].Name, code, answer)
		}
		awaitProgress(t, namespace, "bert", fmt.Sprint(percent))
	}
	status := env.Job(t, namespace, "bert").Status
	if p := status.TrainerStatus; ptr.Deref(p.EstimatedRemainingSeconds, 0) != 7956 || len(p.Metrics) != 3 || p.Metrics[0].Value != "0.2347" {
		t.Errorf("the status says %+v", p)
	}
	if status.State == "" {
		t.Error("the job has lost its state")
	}
}

func TestOnlyPodsOfTheJobReportItsProgress(t *testing.T) {
	t.Parallel()
	mine, own := running(t, "bert", "gpt")
	_, theirs := running(t, "bert")
	audience := trainjob.ProgressAudience(mine, "bert")
	honest := reporterIn(t, &own["bert"][0])
	for name, pod := range map[string]*corev1.Pod{"a pod of another job": &own["gpt"][0], "a pod of another tenant's job of the same name": &theirs["bert"][0]} {
		intruder := honest
		intruder.token = tokenFor(t, pod, audience, nil)
		if code, answer := intruder.reports(t, said(99)); code != http.StatusForbidden {
			t.Errorf("%s: %d %s, want 403", name, code, answer)
		}
		intruder.token = reporterIn(t, pod).token // as it is mounted there
		if code, answer := intruder.reports(t, said(99)); code != http.StatusForbidden {
			t.Errorf("%s with its own token: %d %s, want 403", name, code, answer)
		}
	}
	if code, answer := honest.reports(t, said(7)); code != http.StatusOK {
		t.Fatalf("%d %s, want 200", code, answer)
	}
	awaitProgress(t, mine, "bert", "7")
	if p := env.Job(t, mine, "gpt").Status.TrainerStatus; p != nil {
		t.Errorf("the other job's progress is %+v", p)
	}
}

// A replica that stands by takes reports too, and writes them.
func TestAReplicaThatDoesNotLeadTakesReports(t *testing.T) {
	t.Parallel()
	namespace, pods := running(t, "bert")
	now := metav1.NowMicro()
	lease := &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Name: "trainjob-controller"},
		Spec:       coordinationv1.LeaseSpec{HolderIdentity: ptr.To("somebody"), LeaseDurationSeconds: ptr.To[int32](3600), AcquireTime: &now, RenewTime: &now},
	}
	if _, err := env.Core.CoordinationV1().Leases(harness.SystemNamespace).Create(t.Context(), lease, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	webhook, err := harness.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	args, err := flags(webhook)
	if err != nil {
		t.Fatal(err)
	}
	log := filepath.Join(t.TempDir(), "standby.log")
	standby, err := harness.LaunchController(env.Binary, env.ControllerKubeconfig(), log, append(args, "--leader-elect-resource-namespace="+harness.SystemNamespace)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := standby.Stop(); err != nil {
			t.Error(err)
		}
	})
	if err := standby.AwaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	code := reporterIn(t, &pods["bert"][0])
	at := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--progress-url=") })
	code.url = strings.TrimPrefix(args[at], "--progress-url=") + trainjob.ProgressPath(namespace, "bert")
	if status, answer := code.reports(t, said(30)); status != http.StatusOK {
		t.Fatalf("%d %s, want 200", status, answer)
	}
	awaitProgress(t, namespace, "bert", "30")
	if metrics, err := standby.Get(t.Context(), "/metrics"); err != nil || !strings.Contains(metrics, "\ntrainjob_controller_leader 0\n") ||
		!strings.Contains(metrics, `trainjob_controller_progress_request_duration_seconds_count{code="200"} 1`) {
		t.Errorf("%v: it leads, or has not counted the report", err)
	}
}

func TestTheAuthoritiesThatPodsTrustAreKept(t *testing.T) {
	t.Parallel()
	namespace, _ := running(t, "bert")
	configMaps := env.Core.CoreV1().ConfigMaps(namespace)
	made, err := configMaps.Get(t.Context(), "bert-tls-config", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if owner := metav1.GetControllerOf(made); owner == nil || owner.UID != env.Job(t, namespace, "bert").UID {
		t.Errorf("it belongs to %v", owner)
	}
	restored := func() {
		t.Helper()
		harness.Eventually(t, harness.Soon, func() string {
			now, err := configMaps.Get(t.Context(), made.Name, metav1.GetOptions{})
			if err != nil {
				return err.Error()
			}
			return cmp.Diff(made.Data, now.Data)
		})
	}
	if _, err := configMaps.Patch(t.Context(), made.Name, types.MergePatchType, []byte(`{"data":{"ca.crt":"spoilt"}}`), metav1.PatchOptions{}); err != nil {
		t.Fatal(err)
	}
	restored()
	if err := configMaps.Delete(t.Context(), made.Name, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	restored()
}

func TestAJobCannotNameAnotherServer(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	job := builders.TrainJob("bert", builders.Runtime(trainer.TrainingRuntimeKind, harness.RuntimeName),
		builders.Trainer(trainer.Trainer{Env: []corev1.EnvVar{{Name: "KUBEFLOW_TRAINER_SERVER_URL", Value: "https://elsewhere"}}}))
	job.Namespace = namespace
	_, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Create(t.Context(), job, metav1.CreateOptions{})
	if err == nil || !strings.Contains(err.Error(), "spec.trainer.env[0].name") {
		t.Errorf("got %v, want the variable refused", err)
	}
}
