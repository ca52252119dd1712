package quarantine

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	metadatafake "k8s.io/client-go/metadata/fake"
	clienttesting "k8s.io/client-go/testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/builders"
	ct "github.com/trainjob/controller/test/controllertest"
)

const list, patch = "list nodes", "patch nodes"

var job, multiNodeJob = newJob("a", 1), newJob("multi", 3)

func newJob(name string, nodes int32) *trainer.TrainJob {
	job := builders.TrainJob(name)
	job.Status.Nodes = &nodes
	return job
}

// nodeForPod returns the Node for the named pod. If label is not empty, it is used as the quarantine label value.
func nodeForPod(pod, label string) *corev1.Node {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "node-" + pod}}
	if label != "" {
		node.Labels = map[string]string{trainer.LabelQuarantined: label, trainer.LabelQuarantinedBy: "other"}
	}
	return node
}

func expiryLabelValue(second int) string { return strconv.FormatInt(builders.Time(second).Unix(), 10) }

func failedPod(job *trainer.TrainJob, name string, opts ...builders.PodOption) *corev1.Pod {
	return builders.Pod(builders.JobSet(job), name,
		append([]builders.PodOption{builders.Preflight(21, "Reschedule", "BadGPU", builders.Epoch)}, opts...)...)
}

func passedPod(name string, opts ...builders.PodOption) *corev1.Pod {
	return failedPod(multiNodeJob, name, append(opts, builders.Preflight(0, "Pass", "Passed", builders.Epoch))...)
}

func withScope(scope string) builders.PodOption {
	return func(pod *corev1.Pod) {
		terminated := pod.Status.InitContainerStatuses[0].State.Terminated
		terminated.Message = strings.ReplaceAll(terminated.Message, `"Node"`, strconv.Quote(scope))
	}
}

func withRestartAttempt(pod *corev1.Pod) { pod.Labels[trainjob.LabelRestartAttempt] = "1" }

// startController runs a controller with a quarantine period of 100 seconds. Its metadata client
// forwards to the fixture's client.
func startController(f *ct.Fixture, objects ...ct.Object) {
	client := metadatafake.NewSimpleMetadataClient(metadatafake.NewTestScheme())
	client.PrependReactor("patch", "nodes", func(action clienttesting.Action) (bool, runtime.Object, error) {
		_, err := f.Kube.Invokes(action, nil)
		return true, &metav1.PartialObjectMetadata{}, err
	})
	client.PrependReactor("list", "nodes", func(clienttesting.Action) (bool, runtime.Object, error) {
		nodes, err := f.Kube.CoreV1().Nodes().List(f.T.Context(), metav1.ListOptions{})
		if err != nil {
			return true, nil, err
		}
		result := &metav1.List{}
		for _, node := range nodes.Items {
			result.Items = append(result.Items, runtime.RawExtension{Object: &metav1.PartialObjectMetadata{ObjectMeta: node.ObjectMeta}})
		}
		return true, result, nil
	})
	f.SetLive(append(objects, job, builders.JobSet(job), multiNodeJob, builders.JobSet(multiNodeJob))...)
	f.Start(NewController(f.Config, client, 100*time.Second).Run)
}

func healthyNodes(n int) []ct.Object {
	var nodes []ct.Object
	for i := range n {
		nodes = append(nodes, nodeForPod(fmt.Sprint(i), ""))
	}
	return nodes
}

func expectLabel(f *ct.Fixture, pod, want string) {
	f.T.Helper()
	ct.Expect(f.T, "label of node-"+pod, want, ct.Live(f, nodeForPod(pod, "")).Labels[trainer.LabelQuarantined])
}

// labeledNodes returns the indexes of the nodes that have the given label key, among the first n healthyNodes.
func labeledNodes(f *ct.Fixture, n int, key string) []int {
	var found []int
	for i := range n {
		if ct.Live(f, nodeForPod(fmt.Sprint(i), "")).Labels[key] != "" {
			found = append(found, i)
		}
	}
	return found
}

func TestNodeFaultConfirmation(t *testing.T) {
	failed := func(name string, opts ...builders.PodOption) *corev1.Pod {
		return failedPod(multiNodeJob, name, opts...)
	}
	fatal, terminated := builders.Preflight(30, "Fatal", "BadGPU", builders.Epoch), builders.Preflight(143, "Reschedule", "BadGPU", builders.Epoch)
	onNode1 := func(pod *corev1.Pod) { pod.Spec.NodeName = "node-1" }
	for name, tc := range map[string]struct {
		pods                  []*corev1.Pod
		excluded, quarantined []int
	}{
		"no other node has reported":            {pods: []*corev1.Pod{failed("0")}, excluded: []int{0}},
		"another node passed the check earlier": {pods: []*corev1.Pod{passedPod("1"), failed("0")}, excluded: []int{0}, quarantined: []int{0}},
		"another node passes after the restart": {
			pods: []*corev1.Pod{failed("0"), passedPod("1", withRestartAttempt)}, excluded: []int{0}, quarantined: []int{0},
		},
		"another node passed before it was terminated": {
			pods:     []*corev1.Pod{failed("0"), failed("1", builders.Preflight(143, "Pass", "Terminated", builders.Epoch))},
			excluded: []int{0}, quarantined: []int{0},
		},
		"the check later passes on the same node": {
			pods: []*corev1.Pod{failed("0"), passedPod("1", func(pod *corev1.Pod) { pod.Spec.NodeName = "node-0" })}, excluded: []int{0},
		},
		"two of three nodes fail": {
			pods: []*corev1.Pod{failed("0"), failed("1"), passedPod("2")}, excluded: []int{0, 1}, quarantined: []int{0, 1},
		},
		"all nodes fail": {pods: []*corev1.Pod{failed("0"), failed("1"), failed("2"), passedPod("3", withRestartAttempt)}, excluded: []int{0, 1, 2}},
		"unknown cause":  {pods: []*corev1.Pod{failed("0", withScope("Unknown")), passedPod("1")}, excluded: []int{0}},
		"failed peer":    {pods: []*corev1.Pod{failed("0", withScope("Peer")), passedPod("1")}},
		"driver too old": {
			pods: []*corev1.Pod{failed("0", builders.Preflight(30, "Fatal", "CUDADriverTooOld", builders.Epoch), withScope("Job")), passedPod("1")},
		},
		"a node fault stops the TrainJob": {pods: []*corev1.Pod{failed("0", fatal), passedPod("1")}, quarantined: []int{0}},
		"all nodes fail, but only one exits before it is terminated": {
			pods: []*corev1.Pod{failed("0"), failed("1", terminated), passedPod("2", withRestartAttempt)}, excluded: []int{0},
		},
		"all nodes fail in two attempts": {
			pods: []*corev1.Pod{
				failed("0"), failed("1", terminated), failed("again", onNode1, withRestartAttempt), failed("2", terminated, withRestartAttempt),
				passedPod("3", func(pod *corev1.Pod) { pod.Labels[trainjob.LabelRestartAttempt] = "2" }),
			},
			excluded: []int{0, 1},
		},
	} {
		ct.Run(t, name, func(t *testing.T, f *ct.Fixture) {
			startController(f, healthyNodes(200)...)
			for _, pod := range tc.pods {
				f.Set(pod)
			}
			ct.Expect(t, "excluded nodes", tc.excluded, labeledNodes(f, 4, fmt.Sprintf(trainer.LabelExcludedFormat, multiNodeJob.UID)))
			ct.Expect(t, "quarantined nodes", tc.quarantined, labeledNodes(f, 4, trainer.LabelQuarantined))
		})
	}
}

func TestElasticNodeFaultConfirmation(t *testing.T) {
	elastic := newJob("elastic", 3)
	elastic.Status.Elastic = &trainer.ElasticStatus{}
	at := func(second time.Duration) time.Time { return builders.Epoch.Add(second * time.Second) }
	for name, tc := range map[string]struct {
		peerCreated time.Time
		quarantined []int
	}{
		"a pod that started with the failed pods passes":    {peerCreated: at(0), quarantined: []int{0, 1}},
		"a replacement created at the first failure passes": {peerCreated: at(10)},
		"a replacement created after all failures passes":   {peerCreated: at(13)},
	} {
		ct.Run(t, name, func(t *testing.T, f *ct.Fixture) {
			startController(f, append(healthyNodes(200), elastic, builders.JobSet(elastic))...)
			f.Step(20 * time.Second)
			f.Set(failedPod(elastic, "0", builders.Preflight(21, "Reschedule", "BadGPU", at(10))))
			f.Set(failedPod(elastic, "1", builders.Preflight(21, "Reschedule", "BadGPU", at(12))))
			peer := failedPod(elastic, "2", builders.Preflight(0, "Pass", "Passed", at(20)))
			peer.CreationTimestamp = metav1.NewTime(tc.peerCreated)
			f.Set(peer)
			ct.Expect(t, "quarantined nodes", tc.quarantined, labeledNodes(f, 3, trainer.LabelQuarantined))
		})
	}
}

func TestRun(t *testing.T) {
	ct.Run(t, "labels a faulty node and removes the labels when they expire", func(t *testing.T, f *ct.Fixture) {
		startController(f, append(healthyNodes(20), nodeForPod("later", expiryLabelValue(5000)))...)
		f.Step(10 * time.Second)
		f.Set(failedPod(job, "0"))
		expectLabel(f, "0", expiryLabelValue(100))
		f.Requests()
		f.Step(89 * time.Second)
		if requests := f.Requests(); slices.Contains(requests, patch) {
			t.Errorf("Got requests %q, want no patch", requests)
		}
		f.Step(time.Second)
		ct.Expect(t, "labels", map[string]string{fmt.Sprintf(trainer.LabelExcludedFormat, job.UID): expiryLabelValue(600)},
			ct.Live(f, nodeForPod("0", "")).Labels)
		f.Step(500 * time.Second)
		ct.Expect(t, "number of labels", 0, len(ct.Live(f, nodeForPod("0", "")).Labels))
		expectLabel(f, "later", expiryLabelValue(5000))
	})

	ct.Run(t, "removes expired and malformed labels at startup", func(t *testing.T, f *ct.Fixture) {
		startController(f, nodeForPod("expired", expiryLabelValue(0)), nodeForPod("malformed", "true"))
		f.ExpectRequests(list, patch, patch)
		expectLabel(f, "expired", "")
		expectLabel(f, "malformed", "")
		f.Step(time.Hour)
		f.ExpectRequests()
	})

	ct.Run(t, "does not remove a label that has been extended", func(t *testing.T, f *ct.Fixture) {
		f.Before(patch, func() error { f.SetLive(nodeForPod("p", expiryLabelValue(50))); return nil })
		startController(f, nodeForPod("p", expiryLabelValue(0)))
		expectLabel(f, "p", expiryLabelValue(50))
	})

	ct.Run(t, "retries until the node is labeled", func(t *testing.T, f *ct.Fixture) {
		startController(f, nodeForPod("p", ""))
		f.Fail(patch, ct.ErrUnavailable)
		f.Set(failedPod(job, "p"))
		f.Delete(failedPod(job, "p"))
		f.Fail(patch, nil)
		f.Step(time.Second)
		expectLabel(f, "p", expiryLabelValue(100))

		f.Set(nodeForPod("p", "")) // An administrator releases the node.
		f.Set(failedPod(job, "deleted-node"))
		expectLabel(f, "p", "")
		f.Requests()
		f.Step(time.Second)
		f.ExpectRequests()
	})

	ct.Run(t, "limits each namespace to 2% of the nodes", func(t *testing.T, f *ct.Fixture) {
		startController(f, append(healthyNodes(100), nodeForPod("other", expiryLabelValue(500)))...)
		for i := range 3 {
			f.Set(failedPod(job, fmt.Sprint(i)))
		}
		ct.Expect(t, "quarantined nodes", []int{0, 1}, labeledNodes(f, 3, trainer.LabelQuarantined))
	})

	ct.Run(t, "limits the cluster to 10% of the nodes", func(t *testing.T, f *ct.Fixture) {
		nodes := healthyNodes(91)
		for i := range 9 {
			nodes = append(nodes, nodeForPod(fmt.Sprint("other-", i), expiryLabelValue(500)))
		}
		startController(f, nodes...)
		f.Set(failedPod(job, "0"))
		f.Set(failedPod(job, "1"))
		ct.Expect(t, "quarantined nodes", []int{0}, labeledNodes(f, 2, trainer.LabelQuarantined))
		ct.Expect(t, "excluded nodes", []int{0, 1}, labeledNodes(f, 2, fmt.Sprintf(trainer.LabelExcludedFormat, job.UID)))
	})

	ct.Run(t, "applies the limits to each instance type", func(t *testing.T, f *ct.Fixture) {
		nodes := healthyNodes(204)
		for _, node := range nodes[:4] {
			node.SetLabels(map[string]string{corev1.LabelInstanceTypeStable: "gpu"})
		}
		startController(f, nodes...)
		for i := range 6 {
			f.Set(failedPod(job, fmt.Sprint(i)))
		}
		ct.Expect(t, "quarantined nodes", []int{0, 4, 5}, labeledNodes(f, 6, trainer.LabelQuarantined))
	})

	ct.Run(t, "quarantines a released node again only for a newer report", func(t *testing.T, f *ct.Fixture) {
		reportAt := func(second int) *corev1.Pod {
			return failedPod(job, fmt.Sprint("p", second), builders.Preflight(21, "Reschedule", "BadGPU", builders.Time(second)),
				func(pod *corev1.Pod) { pod.Spec.NodeName = "node-p" })
		}
		startController(f, nodeForPod("p", ""))
		f.Set(reportAt(0))
		f.Set(reportAt(1))
		expectLabel(f, "p", expiryLabelValue(100))

		node := ct.Live(f, nodeForPod("p", ""))
		delete(node.Labels, trainer.LabelQuarantined)
		f.Set(node)
		f.Delete(reportAt(0))
		f.Delete(reportAt(1))
		expectLabel(f, "p", "")
		f.Set(reportAt(2))
		expectLabel(f, "p", expiryLabelValue(102))
	})

	ct.Run(t, "ignores other workloads", func(t *testing.T, f *ct.Fixture) {
		external := builders.TrainJob("external", builders.ExternalRuntime("example.com", "Slurm", "big"))
		startController(f, external, builders.JobSet(external))
		f.Requests()
		f.Set(
			builders.Pod(builders.JobSet(job), "no-report"),
			failedPod(job, "no-node", func(pod *corev1.Pod) { pod.Spec.NodeName = "" }),
			failedPod(builders.TrainJob("other"), "other"),
			failedPod(external, "external"),
		)
		f.ExpectRequests()
	})
}
