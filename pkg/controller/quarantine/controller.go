// Package quarantine prevents pods from being scheduled on nodes that failed a preflight check (KEP-3416).
// It sets two kinds of node labels with an expiration time. Pods use node affinity to avoid the labeled nodes:
//
//   - An exclusion applies only to the rescheduled TrainJob, so it is set unconditionally.
//   - A quarantine applies to all tenants. It requires a confirmed node fault, and the number of quarantined
//     nodes is capped because tenants can forge preflight reports.
package quarantine

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/controller/informers"
	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

const (
	// exclusionPeriod is how long a node is excluded from scheduling for a rescheduled TrainJob.
	exclusionPeriod = 10 * time.Minute
	// maxClusterPercent and maxNamespacePercent are the maximum percentages of nodes that can be quarantined cluster-wide and
	// per namespace, respectively. Both limits also apply to each instance type. At least one node can always be quarantined.
	maxClusterPercent   = 10
	maxNamespacePercent = 2
	// annotationLastFault records the time of the latest fault reported for a quarantined node, in Unix seconds. It is not
	// removed with the label, which prevents an old report from quarantining a node again after the label is manually removed.
	annotationLastFault = "preflight.trainer.kubeflow.org/last-fault"
)

// queueKey is the only work queue key. A single sync handles all nodes, because the limits are global.
var queueKey = cache.ObjectName{}

// nodeLabel identifies a node label by node name and label key.
type nodeLabel struct{ node, key string }

// failure records a failed preflight check. The label's expiration time is computed from the failure time.
type failure struct {
	pod  *podinfo.Pod
	time time.Time
}

// Controller manages the exclusion and quarantine labels on nodes.
type Controller struct {
	controller.Config
	nodes  metadata.ResourceInterface
	period time.Duration
	queue  *controller.Queue
	// unconfirmedFaults tracks each TrainJob's pods that reported an unconfirmed node fault. It stores one pod per node
	// for each recent attempt.
	unconfirmedFaults controller.Store[[]*podinfo.Pod]

	mu sync.Mutex
	// pending holds the labels that have not been applied yet, each with the latest failure that triggered it. It is
	// populated by the event handler, because JobSet may delete the pod before the next sync.
	pending map[nodeLabel]failure
}

// NewController returns a new quarantine controller. period is the quarantine duration, starting from
// the time the check failed.
func NewController(config controller.Config, client metadata.Interface, period time.Duration) *Controller {
	c := &Controller{
		Config:  config,
		nodes:   client.Resource(corev1.SchemeGroupVersion.WithResource("nodes")),
		period:  period,
		pending: map[nodeLabel]failure{},
	}
	c.queue = controller.NewQueue(metrics.QueueQuarantine, &c.Config, c.syncHandler)
	return c
}

// Run starts the controller and blocks until ctx is done.
func (c *Controller) Run(ctx context.Context) {
	informers.OnChange(ctx, c.Informers.Pods, c.handlePod)
	informers.OnChange(ctx, c.Informers.TrainJobs.Informer(), func(job *trainer.TrainJob) {
		if key := cache.MetaObjectToName(job); c.Informers.TrainJob(key) == nil {
			c.unconfirmedFaults.Delete(key)
		}
	})
	c.queue.Add(queueKey)
	c.queue.Run(ctx, 1)
}

// handlePod excludes the node of a pod that must be rescheduled. If the check reported a node fault, the node is also
// quarantined. For a multi-node TrainJob, the quarantine is deferred until another node passes the same check.
func (c *Controller) handlePod(pod *podinfo.Pod) {
	job, r := c.Informers.TrainJobForPod(pod), ptr.Deref(pod.Preflight, podinfo.Report{})
	if job == nil || trainjob.UsesExternalRuntime(job) || pod.Node == "" ||
		r.Outcome != report.Reschedule && len(pod.PassedChecks) == 0 && pod.NodeFault == nil {
		return
	}
	var peers []*podinfo.Pod
	if r.Outcome == report.Reschedule && !r.PeerFailed {
		c.enqueueLabel(fmt.Sprintf(trainer.LabelExcludedFormat, job.UID), failure{pod: pod, time: r.Time})
	}
	if pod.NodeFault != nil {
		peers = c.Informers.Children(job, c.Informers.JobSet(cache.MetaObjectToName(job))).Pods
	}
	c.unconfirmedFaults.Update(job, func(pods *[]*podinfo.Pod) {
		if pod.NodeFault != nil {
			*pods = append(slices.DeleteFunc(*pods, func(p *podinfo.Pod) bool {
				return p.Node == pod.Node && p.Attempt == pod.Attempt || p.Attempt < pod.Attempt-trainjob.MaxReschedules
			}), pod)
		}
		failures := map[int32][]time.Time{} // failure times by attempt
		for _, faultyPod := range *pods {
			failures[faultyPod.Attempt] = append(failures[faultyPod.Attempt], faultyPod.NodeFault.Time)
		}
		*pods = slices.DeleteFunc(*pods, func(faultyPod *podinfo.Pod) bool {
			// If several nodes fail in the same attempt, the cause may be a transient outage. In that case, a successful
			// check in a later attempt does not confirm that the nodes are faulty. An elastic TrainJob replaces pods within
			// an attempt, so the same applies to its pods that were created after the first failure.
			times := failures[faultyPod.Attempt]
			passed := func(peer *podinfo.Pod) bool {
				concurrent := peer.Attempt == faultyPod.Attempt &&
					(job.Status.Elastic == nil || slices.MinFunc(times, time.Time.Compare).After(peer.CreationTimestamp.Time))
				return peer.Node != faultyPod.Node && slices.Contains(peer.PassedChecks, faultyPod.NodeFault.Check) &&
					(concurrent || len(times) == 1)
			}
			confirmed := ptr.Deref(job.Status.Nodes, 0) == 1 || passed(pod) || faultyPod == pod && slices.ContainsFunc(peers, passed)
			if confirmed {
				c.enqueueLabel(trainer.LabelQuarantined, failure{pod: faultyPod, time: faultyPod.NodeFault.Time})
			}
			return confirmed
		})
	})
}

func (c *Controller) enqueueLabel(key string, f failure) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if label := (nodeLabel{node: f.pod.Node, key: key}); !f.time.Before(c.pending[label].time) {
		c.pending[label] = f
	}
	c.queue.Add(queueKey)
}

// syncHandler applies pending labels, removes expired labels, and requeues at the next expiration time.
func (c *Controller) syncHandler(ctx context.Context, _ cache.ObjectName) (time.Duration, error) {
	logger, now := klog.FromContext(ctx), c.Clock.Now()
	c.mu.Lock()
	pending := maps.Clone(c.pending)
	c.mu.Unlock()

	// Apply exclusion labels first, because listing nodes is slow and the replacement pods are about to be scheduled.
	for label, f := range pending {
		if expiry := f.time.Add(exclusionPeriod); label.key != trainer.LabelQuarantined && expiry.After(now) {
			if err := c.patchNode(ctx, label.node, map[string]any{"labels": map[string]any{label.key: fmt.Sprint(expiry.Unix())}}); err != nil {
				return 0, err
			}
		}
	}

	nodes, err := c.nodes.List(ctx, metav1.ListOptions{})
	if err != nil {
		return 0, fmt.Errorf("failed to list nodes: %w", err)
	}
	var requeueAfter time.Duration
	quarantined := map[string]string{} // The values are the namespaces that reported the faults.
	instanceTypes, lastFaults := map[string]string{}, map[string]int64{}
	exclusionPrefix, _, _ := strings.Cut(trainer.LabelExcludedFormat, "%s")
	for _, node := range nodes.Items {
		instanceTypes[node.Name] = node.Labels[corev1.LabelInstanceTypeStable]
		lastFaults[node.Name], _ = strconv.ParseInt(node.Annotations[annotationLastFault], 10, 64) // Zero if it is missing or malformed.
		expired := map[string]any{}
		for key, value := range node.Labels {
			if key != trainer.LabelQuarantined && !strings.HasPrefix(key, exclusionPrefix) {
				continue
			}
			if expiry, err := strconv.ParseInt(value, 10, 64); err == nil && expiry > now.Unix() {
				requeueAfter = controller.MinDelay(requeueAfter, time.Unix(expiry, 0).Sub(now))
			} else {
				expired[key] = nil
			}
		}
		if _, released := expired[trainer.LabelQuarantined]; released {
			expired[trainer.LabelQuarantinedBy] = nil
			logger.Info("Removing quarantine label from node", "node", node.Name)
		} else if node.Labels[trainer.LabelQuarantined] != "" {
			quarantined[node.Name] = node.Labels[trainer.LabelQuarantinedBy]
		}
		if len(expired) > 0 {
			if err := c.patchNode(ctx, node.Name, map[string]any{"resourceVersion": node.ResourceVersion, "labels": expired}); err != nil {
				return 0, err
			}
		}
	}

	for label, f := range pending {
		pod, expiry := f.pod, f.time.Add(c.period)
		if label.key != trainer.LabelQuarantined || !expiry.After(now) || f.time.Unix() <= lastFaults[label.node] {
			continue
		}
		sameType := maps.Clone(instanceTypes)
		maps.DeleteFunc(sameType, func(_, instanceType string) bool { return instanceType != instanceTypes[label.node] })
		annotations := map[string]any{annotationLastFault: fmt.Sprint(f.time.Unix())}
		switch _, isQuarantined := quarantined[label.node]; {
		case isQuarantined:
			if err := c.patchNode(ctx, label.node, map[string]any{"annotations": annotations}); err != nil {
				return 0, err
			}
		case limitReached(instanceTypes, quarantined, pod.Namespace) || limitReached(sameType, quarantined, pod.Namespace):
			logger.Info("Quarantine limit reached, skipping node", "node", label.node, "pod", klog.KObj(pod))
		default:
			labels := map[string]any{label.key: fmt.Sprint(expiry.Unix()), trainer.LabelQuarantinedBy: pod.Namespace}
			if err := c.patchNode(ctx, label.node, map[string]any{"labels": labels, "annotations": annotations}); err != nil {
				return 0, err
			}
			quarantined[label.node] = pod.Namespace
			requeueAfter = controller.MinDelay(requeueAfter, expiry.Sub(now))
			logger.Info("Quarantined node", "node", label.node, "until", expiry, "pod", klog.KObj(pod), "reason", pod.NodeFault.Reason)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.pending, func(label nodeLabel, f failure) bool { return pending[label].pod == f.pod })
	return requeueAfter, nil
}

// limitReached reports whether the cluster-wide or per-namespace quarantine limit has been reached for the given nodes.
// Both maps are keyed by node name, and the values of quarantined are namespaces.
func limitReached(nodes, quarantined map[string]string, namespace string) bool {
	var total, inNamespace int
	for node, reportedBy := range quarantined {
		if _, ok := nodes[node]; !ok {
			continue
		}
		total++
		if reportedBy == namespace {
			inNamespace++
		}
	}
	limit := func(percent int) int { return max(len(nodes)*percent/100, 1) }
	return total >= limit(maxClusterPercent) || inNamespace >= limit(maxNamespacePercent)
}

// patchNode applies a merge patch to a node's metadata. It ignores a node that has been deleted.
func (c *Controller) patchNode(ctx context.Context, node string, changes map[string]any) error {
	patch, err := json.Marshal(map[string]any{"metadata": changes})
	if err == nil {
		_, err = c.nodes.Patch(ctx, node, types.MergePatchType, patch, metav1.PatchOptions{})
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("failed to patch node %q: %w", node, err)
	}
	return nil
}
