package clients

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	plugin "github.com/trainjob/controller/pkg/cli"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// problem describes how to put a TrainJob into a blocked or failed state.
type problem struct {
	// state is Pending if it is empty.
	state trainer.TrainJobState
	// podSpec and runtime change the runtime.
	podSpec func(*corev1.PodSpec)
	runtime func(*trainer.TrainingRuntimeSpec)
	job     builders.TrainJobOption
	// containerState and event are what the simulated kubelet reports for the pod.
	containerState string
	event          string
}

const rationedResource = "example.com/device"

// problems is keyed by the expected reason.
var problems = map[string]problem{
	"Unschedulable":   {podSpec: func(pod *corev1.PodSpec) { pod.NodeSelector = map[string]string{"no": "such"} }},
	"SchedulingGated": {podSpec: func(pod *corev1.PodSpec) { pod.SchedulingGates = []corev1.PodSchedulingGate{{Name: "later"}} }},
	"CreationFailed":  {podSpec: func(pod *corev1.PodSpec) { pod.PriorityClassName = "missing" }},
	"QuotaExceeded": {podSpec: func(pod *corev1.PodSpec) {
		pod.Containers[0].Resources.Limits = corev1.ResourceList{rationedResource: resource.MustParse("1")}
	}},
	"WaitingForClaimTemplate": {podSpec: func(pod *corev1.PodSpec) {
		pod.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpus", ResourceClaimTemplateName: new("missing")}}
		pod.Containers[0].Resources.Claims = []corev1.ResourceClaim{{Name: "gpus"}}
	}},
	"ImagePullBackOff":              {containerState: `{"waiting": {"reason": "ErrImagePull", "message": "no such host"}}`},
	"CreateContainerConfigError":    {containerState: `{"waiting": {"reason": "CreateContainerConfigError", "message": "secret \"hf\" not found"}}`},
	"FailedMount":                   {event: `MountVolume.SetUp failed for volume "data": mount.nfs: Connection timed out`},
	"FailedAttachVolume":            {event: `Multi-Attach error for volume "pvc-1": Volume is already used by pod(s) other`},
	"FailedCreatePodSandBox":        {event: `Failed to create pod sandbox: failed to assign an IP address to container`},
	"FailedPrepareDynamicResources": {event: `Failed to prepare dynamic resources: DRA driver gpu.example.com is not registered`},

	"OOMKilled": {
		state: trainer.TrainJobFailed,
		runtime: func(spec *trainer.TrainingRuntimeSpec) {
			spec.RunPolicy = &trainer.RunPolicy{BackoffLimit: new(int32(0))}
		},
		containerState: `{"terminated": {"reason": "OOMKilled", "exitCode": 137}}`,
	},
	"Error": {
		state: trainer.TrainJobFailed,
		runtime: func(spec *trainer.TrainingRuntimeSpec) {
			spec.Template.Spec.FailurePolicy = &jobset.FailurePolicy{MaxRestarts: 1}
			spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Annotations = map[string]string{cluster.ExitCodeAnnotation: "7"}
		},
	},
	"DeadlineExceeded": {state: trainer.TrainJobFailed, job: builders.Deadline(1)},
}

// jobName returns the name of the TrainJob that is expected to have a reason.
func jobName(reason string) string { return strings.ToLower(reason) }

func (p problem) create(t *testing.T, namespace, reason string) {
	t.Helper()
	spec := harness.WithPodAnnotation(builders.TorchSpec(), "node", cluster.HoldAnnotation, cluster.HoldPending)
	spec.MLPolicy.NumNodes = new(int32(1))
	jobSpec := &spec.Template.Spec.ReplicatedJobs[0].Template.Spec
	jobSpec.BackoffLimit = new(int32(0))
	jobSpec.Template.Spec.RestartPolicy = corev1.RestartPolicyNever
	if p.podSpec != nil {
		p.podSpec(&jobSpec.Template.Spec)
	}
	if p.runtime != nil {
		p.runtime(&spec)
	}
	name := jobName(reason)
	env.NewNamedRuntime(t, namespace, name, spec)
	options := []builders.TrainJobOption{builders.Runtime(trainer.TrainingRuntimeKind, name)}
	if p.job != nil {
		options = append(options, p.job)
	}
	env.NewTrainJob(t, namespace, name, options...)
}

// simulateKubelet reports the problem's container state or Event once the pod has a node.
func (p problem) simulateKubelet(t *testing.T, namespace, reason string) {
	t.Helper()
	if p.containerState == "" && p.event == "" {
		return
	}
	var pod corev1.Pod
	harness.Eventually(t, 2*harness.Timeout, func() string {
		pods := env.ListPods(t, namespace, jobName(reason), "node")
		if len(pods) == 0 || pods[0].Spec.NodeName == "" {
			return "the pod of " + jobName(reason) + " has no node"
		}
		pod = pods[0]
		return ""
	})
	var err error
	if p.event != "" {
		_, err = env.Core.CoreV1().Events(namespace).Create(t.Context(), &corev1.Event{
			ObjectMeta:     metav1.ObjectMeta{Name: pod.Name},
			InvolvedObject: corev1.ObjectReference{Kind: "Pod", Namespace: namespace, Name: pod.Name, UID: pod.UID},
			Type:           corev1.EventTypeWarning,
			Reason:         reason,
			Message:        p.event,
		}, metav1.CreateOptions{})
	} else {
		phase := corev1.PodPending
		if p.state == trainer.TrainJobFailed {
			phase = corev1.PodFailed
		}
		patch := fmt.Appendf(nil, `{"status": {"phase": %q, "containerStatuses": [{"name": "node", "image": "x", "state": %s}]}}`, phase, p.containerState)
		_, err = env.Core.CoreV1().Pods(namespace).Patch(t.Context(), pod.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	}
	if err != nil {
		t.Fatal(err)
	}
}

// runPlugin returns the combined output of a plugin command that must succeed.
func runPlugin(t *testing.T, namespace string, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	args = append(args, "--kubeconfig", env.Cluster.Kubeconfig(), "-n", namespace)
	if code := plugin.Run(args, genericiooptions.IOStreams{In: strings.NewReader(""), Out: &out, ErrOut: &out}); code != 0 {
		t.Fatalf("kubectl trainjob %v exited with code %d:\n%s", args, code, &out)
	}
	return out.String()
}

// list returns the TrainJobs of a namespace.
func (server *historyServer) list(t *testing.T, token, namespace string) []history.Summary {
	t.Helper()
	code, body, err := server.get(t.Context(), token, "/api/v1/jobs?namespace="+namespace)
	var page history.Page
	if err != nil || code != http.StatusOK || json.Unmarshal(body, &page) != nil {
		t.Fatalf("got %d %s (error %v), want a list", code, body, err)
	}
	return page.Jobs
}

func TestAllViewsShowTheSameReason(t *testing.T) {
	t.Parallel()
	server := startHistoryServer(t, t.TempDir())
	namespace, _ := newSDKClient(t)
	viewer, editor := viewerToken(t, namespace), "--as=user-of-"+namespace
	env.NewQuota(t, namespace, "devices", "requests."+rationedResource+"=0")
	for reason, p := range problems {
		p.create(t, namespace, reason)
	}
	for reason, p := range problems {
		p.simulateKubelet(t, namespace, reason)
	}
	for reason, p := range problems {
		env.WaitForState(t, namespace, jobName(reason), p.wantState(), reason, 2*harness.Timeout)
	}

	table := env.Kubectl(t, "-n", namespace, "get", "tj")
	t.Logf("kubectl get tj:\n%s", table)
	page, err := os.ReadFile(filepath.Join(harness.SourceDir(), "docs", "troubleshooting", "status-reasons.md"))
	if err != nil {
		t.Fatal(err)
	}
	for reason, p := range problems {
		name, state := jobName(reason), p.wantState()
		status := runPlugin(t, namespace, "status", name, editor)
		for view, found := range map[string]bool{
			"kubectl get":              strings.Contains(strings.Join(strings.Fields(table), " "), fmt.Sprintf(" %s %s %s ", name, state, reason)),
			"the plugin":               strings.Contains(status, fmt.Sprintf("State:     %s (%s)", state, reason)),
			"the troubleshooting page": bytes.Contains(page, []byte("`"+reason+"`")),
		} {
			if !found {
				t.Errorf("%s does not show the reason %s", view, reason)
			}
		}
		if strings.Contains(status, "cannot read") || strings.Count(status, "exceeded quota") > 1 || !strings.Contains(status, p.event) {
			t.Errorf("want the cause once, and no permission warning:\n%s", status)
		}
		// The metrics and the history come from informer caches, which can lag behind the status.
		harness.Eventually(t, harness.Timeout, func() string {
			labels := map[string]string{"reason": reason, "state": string(state)}
			if harness.MetricValue(env.Controller.Metrics(t), "trainjob_controller_trainjobs_by_reason", labels) == 0 {
				return "the metrics do not show the reason " + reason
			}
			return ""
		})
		harness.Eventually(t, harness.Timeout, func() string {
			for _, job := range server.list(t, viewer, namespace) {
				if job.Name == name && job.State == state && job.Reason == reason && job.Message != "" {
					return ""
				}
			}
			return fmt.Sprintf("the history list does not show %s with reason %s and a message", name, reason)
		})
	}
}

func (p problem) wantState() trainer.TrainJobState {
	if p.state == "" {
		return trainer.TrainJobPending
	}
	return p.state
}

func TestHealthyTrainJobInHistory(t *testing.T) {
	t.Parallel()
	server := startHistoryServer(t, t.TempDir(), "--log-url=https://logs.example.com/?q=${namespace}/${pod}")
	namespace := env.Namespace(t)
	viewer := viewerToken(t, namespace)
	spec := harness.WithHeldPods(builders.TorchSpec())
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.InitContainers = []corev1.Container{
		{Name: "sidecar", Image: "x", RestartPolicy: new(corev1.ContainerRestartPolicyAlways)},
	}
	env.NewRuntime(t, namespace, spec)
	env.NewTrainJob(t, namespace, "other", builders.Suspend(true), builders.Queue("batch"))
	job := env.NewTrainJob(t, namespace, "mine", func(job *trainer.TrainJob) { job.Labels = map[string]string{"owner": "ana"} })

	var pod string
	server.waitForRecord(t, viewer, namespace, job.Name, func(r *history.Record) string {
		now := metav1.Now().Time
		o := r.Objects(now)
		pods, attempts := inspect.AllPods(o), r.Timeline(now).Attempts
		if len(pods) != 2 || slices.ContainsFunc(pods, func(p inspect.Pod) bool { return p.State != "Running" }) {
			return fmt.Sprintf("got pods %+v, want two Running pods", pods)
		}
		for _, row := range attempts[0].Rows {
			if len(row.Spans) == 0 || row.Spans[len(row.Spans)-1].Phase != timeline.PhaseRunning {
				return fmt.Sprintf("got timeline row %+v, want it to end with Running", row)
			}
		}
		pod = pods[0].Name
		return ""
	})
	_, page, err := server.get(t.Context(), viewer, "/jobs/"+string(job.UID))
	if link := `href="https://logs.example.com/?q=` + namespace + "/" + pod + `"`; err != nil || !bytes.Contains(page, []byte(link)) {
		t.Errorf("the page does not contain %s (error: %v):\n%s", link, err, page)
	}
	for filter, want := range map[string]string{"--selector=owner=ana": "mine", "--selector=!owner": "other", "--queue=batch": "other"} {
		got := runPlugin(t, namespace, "history", filter, "-o", "name", "--token", viewer,
			"--history-url", "https://"+server.address, "--history-ca-file", filepath.Join(server.dir, "tls.crt"))
		if got != "trainjob.trainer.kubeflow.org/"+want+"\n" {
			t.Errorf("history %s = %q, want only %s", filter, got, want)
		}
	}

	time.Sleep(time.Second) // Timestamps have a resolution of one second, and the timeline omits empty spans.
	runPlugin(t, namespace, "suspend", job.Name)
	server.waitForRecord(t, viewer, namespace, job.Name, func(r *history.Record) string {
		now := metav1.Now().Time
		o := r.Objects(now)
		if pods := inspect.AllPods(o); slices.ContainsFunc(pods, func(p inspect.Pod) bool { return p.State != string(inspect.PodDeleted) }) {
			return fmt.Sprintf("got pods %+v, want them to be deleted", pods)
		}
		for _, row := range r.Timeline(now).Attempts[0].Rows {
			if !slices.ContainsFunc(row.Spans, func(s timeline.Span) bool { return s.Phase == timeline.PhaseRunning }) {
				return fmt.Sprintf("got timeline row %+v, want it to show that the stopped pod was running", row)
			}
		}
		return ""
	})
}
