package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
)

// LabelKueueJobUID is the label of a Workload that has the UID of its TrainJob.
const LabelKueueJobUID = "kueue.x-k8s.io/job-uid"

// workload is the part of a Kueue Workload that explains its admission.
type workload struct {
	Spec struct {
		Active *bool `json:"active"`
	} `json:"spec"`
	Status struct {
		Conditions      []metav1.Condition `json:"conditions"`
		ClusterName     string             `json:"clusterName"`
		AdmissionChecks []struct {
			Name    string `json:"name"`
			State   string `json:"state"`
			Message string `json:"message"`
		} `json:"admissionChecks"`
	} `json:"status"`
}

// HasKueuePatch reports whether Kueue has seen a TrainJob. Kueue patches every new TrainJob, even
// one that it does not manage.
func HasKueuePatch(job *trainer.TrainJob) bool {
	return slices.ContainsFunc(job.Spec.RuntimePatches, func(p trainer.RuntimePatch) bool { return p.Manager == trainer.ManagerKueue })
}

// ReadWorkload sets o.Queue from the TrainJob's Kueue Workload. If it finds none, o.Queue has only
// the name of the queue, or is nil.
func (c *Client) ReadWorkload(ctx context.Context, o *inspect.Objects) (err error) {
	name := o.TrainJob.Labels[trainer.LabelKueueQueueName]
	switch {
	case name != "":
		o.Queue = &inspect.Queue{Name: name}
	case trainjob.IsSuspended(o.TrainJob) && HasKueuePatch(o.TrainJob):
		// With manageJobsWithoutQueueName, Kueue suspends a TrainJob until it has a queue.
	default:
		return nil
	}

	var workloads []unstructured.Unstructured
	for _, version := range []string{"v1beta2", "v1beta1"} {
		resource := schema.GroupVersionResource{Group: "kueue.x-k8s.io", Version: version, Resource: "workloads"}
		workloads, err = list[unstructured.Unstructured](ctx, c, resource.String(), c.Dynamic.Resource(resource).Namespace(c.Namespace),
			metav1.ListOptions{LabelSelector: LabelKueueJobUID + "=" + string(o.TrainJob.UID)})
		if !apierrors.IsNotFound(err) {
			break
		}
	}

	if len(workloads) == 0 {
		return err
	}

	var w workload
	err = runtime.DefaultUnstructuredConverter.FromUnstructured(workloads[0].Object, &w)
	o.Queue = &inspect.Queue{
		Name:        name,
		Workload:    workloads[0].GetName(),
		Admitted:    meta.IsStatusConditionTrue(w.Status.Conditions, "Admitted"),
		Deactivated: !ptr.Deref(w.Spec.Active, true),
		Cluster:     w.Status.ClusterName,
	}
	switch {
	case name == "": // Kueue reports only that a LocalQueue without a name does not exist.
		o.Queue.Message = fmt.Sprintf("Kueue requires a queue. To select one, run: kubectl label trainjob %s %s %s=QUEUE",
			o.TrainJob.Name, c.Scope(), trainer.LabelKueueQueueName)
	case !o.Queue.Admitted:
		o.Queue.Message = w.describeWait()
	}

	return err
}

// describeWait returns Kueue's reason for not admitting the Workload, or "" if it has not given one.
func (w *workload) describeWait() string {
	if !ptr.Deref(w.Spec.Active, true) {
		// The eviction names the cause, such as an admission check that has rejected the Workload.
		if evicted := meta.FindStatusCondition(w.Status.Conditions, "Evicted"); evicted != nil && strings.HasPrefix(evicted.Reason, "Deactivated") {
			return evicted.Message
		}
		return "The workload is deactivated"
	}

	quota := meta.FindStatusCondition(w.Status.Conditions, "QuotaReserved")
	if quota == nil {
		return ""
	}
	if quota.Status == metav1.ConditionFalse {
		return quota.Message
	}

	var checks []string
	for _, check := range w.Status.AdmissionChecks {
		if check.State != "Ready" {
			checks = append(checks, fmt.Sprintf("admission check %s is %s", check.Name, check.State)+output.TextIf(check.Message != "", ": "+check.Message))
		}
	}

	return strings.Join(checks, "; ")
}
