package jobset

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/trainjob"
)

// syncServiceSelector makes the headless Service of a JobSet select the pods of the current attempt.
//
// JobSet selects pods by its name. If a lost pod remains, a host name would also resolve to that
// pod, and connections to it would time out, so the selector then has the UID too. JobSet reuses
// such a Service until the garbage collector removes it, so every restart must set the selector.
func (c *Controller) syncServiceSelector(ctx context.Context, o *observation) error {
	js := o.jobSet
	network := ptr.Deref(js.Spec.Network, jobset.Network{})
	hasService := trainjob.UsesRecovery(js) && ptr.Deref(network.EnableDNSHostnames, false)
	if !hasService || trainjob.JobSetSuspended(js) {
		return nil
	}
	hasOldPods := len(o.children.OldPods) > 0
	if !hasOldPods && trainjob.JobSetAttempt(js) == 1 {
		return nil
	}
	// The Service is not cached, so only this record prevents a request in every sync.
	if o.state.serviceSyncedFor == js.UID {
		return nil
	}

	selector := map[string]string{jobset.JobSetNameKey: js.Name}
	if hasOldPods {
		selector[jobset.JobSetUIDKey] = string(js.UID)
	}
	service, err := c.setServiceSelector(ctx, js, cmp.Or(network.Subdomain, js.Name), selector)
	if err != nil {
		return err
	}

	// JobSet has yet to create its own Service, which will select the old pods too.
	isFinal := service != nil && metav1.IsControlledBy(service, js)
	if hasOldPods && !isFinal {
		return controller.ErrStale
	}

	c.state.Update(o.job, func(s *jobState) { s.serviceSyncedFor = js.UID })
	return nil
}

// setServiceSelector replaces the selector of a Service that belongs to js or to an earlier JobSet
// with its name. It returns nil if there is no such Service.
func (c *Controller) setServiceSelector(
	ctx context.Context, js *jobset.JobSet, name string, selector map[string]string,
) (*corev1.Service, error) {
	patch, err := json.Marshal([]map[string]any{
		{"op": "test", "path": "/metadata/ownerReferences/0/kind", "value": "JobSet"},
		{"op": "test", "path": "/metadata/ownerReferences/0/name", "value": js.Name},
		{"op": "replace", "path": "/spec/selector", "value": selector},
	})
	if err != nil {
		return nil, err
	}

	service, err := c.kubeClient.CoreV1().Services(js.Namespace).Patch(ctx, name, types.JSONPatchType, patch, metav1.PatchOptions{})
	if apierrors.IsNotFound(err) || apierrors.IsInvalid(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("failed to update the selector of Service %q: %w", name, err)
	}

	klog.FromContext(ctx).V(2).Info("Updated the selector of Service", "object", klog.KObj(service))
	return service, nil
}
