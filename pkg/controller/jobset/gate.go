package jobset

import (
	"context"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/trainjob"
)

// This file closes and opens the gate, which holds back the steps after training. See trainjob.StepsToGate.

// gateState specifies whether the steps after training may start.
type gateState string

const (
	gateClosed gateState = "closed"
	gateOpen   gateState = "open"
)

// addGate closes the gate for a new JobSet, and makes its steps after training wait for it. The
// ConfigMap is created now, so that no quota can keep the controller from opening it.
func (c *Controller) addGate(ctx context.Context, job *trainer.TrainJob, objects *render.Objects) error {
	steps := trainjob.StepsToGate(objects.JobSet)
	if len(steps) == 0 {
		return nil
	}

	// An earlier JobSet may have left the gate open, as when training runs again on a new claim.
	err := c.writeGate(ctx, job, gateClosed)

	// Do not wait for a quota. The snapshots of waiting TrainJobs can fill it.
	if trainjob.ExceededQuota(err) {
		c.recorder.Eventf(job, corev1.EventTypeWarning, trainjob.EventQuotaExceeded,
			"In this attempt, replicated job %q can start before the controller has confirmed that training has finished: %v", steps[0], err)
		return nil
	}
	if err != nil {
		return err
	}

	objects.GateSteps(job, steps)

	return nil
}

// syncGate keeps the gate of an existing JobSet open while the status records that training has
// finished, and closed otherwise.
func (c *Controller) syncGate(ctx context.Context, o *observation) error {
	if !trainjob.HasGate(o.jobSet) {
		return nil
	}

	// The status can be that of an earlier JobSet, as when training runs again on a new claim.
	isCurrent := len(trainjob.RecordedSteps(&o.job.Status, o.jobSet)) > 0

	desired := gateClosed
	if isCurrent && trainjob.IsTrainingConfirmed(&o.job.Status, &o.jobSet.Spec) {
		desired = gateOpen
	}
	if gate := c.caches.ConfigMap(o.job.Namespace, trainjob.GateName(o.job)); gate != nil && stateOfGate(gate) == desired {
		return nil
	}

	err := c.writeGate(ctx, o.job, desired)
	if err != nil && desired == gateOpen && controller.Classify(err) != controller.Stale {
		c.recorder.Eventf(o.job, corev1.EventTypeWarning, trainer.ReasonWaitingForController,
			"Training has finished, but the next step cannot start yet. The controller is retrying: %v", err)
	}

	return err
}

func stateOfGate(gate *corev1.ConfigMap) gateState {
	if _, found := gate.Data[trainjob.GateKey]; found {
		return gateOpen
	}

	return gateClosed
}

// writeGate creates or updates the gate. Its name contains part of the TrainJob's UID, so an
// existing ConfigMap belongs to this TrainJob.
func (c *Controller) writeGate(ctx context.Context, job *trainer.TrainJob, state gateState) error {
	client := c.kubeClient.CoreV1().ConfigMaps(job.Namespace)
	gate := render.GateConfigMap(job)

	var value *string // In a merge patch, null removes the key.
	if state == gateOpen {
		value = new("true")
		gate.Data = map[string]string{trainjob.GateKey: *value}
	}

	var createErr error
	if c.caches.ConfigMap(gate.Namespace, gate.Name) == nil {
		if _, createErr = client.Create(ctx, gate, metav1.CreateOptions{}); createErr == nil {
			klog.FromContext(ctx).V(2).Info("Created the gate", "object", klog.KObj(gate), "state", state)
			return nil
		}
		// A full quota hides AlreadyExists.
		if !apierrors.IsAlreadyExists(createErr) && !trainjob.ExceededQuota(createErr) {
			return fmt.Errorf("failed to create ConfigMap %q: %w", gate.Name, createErr)
		}
	}

	// The informer selects on the label, which a user may have removed.
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"labels": gate.Labels},
		"data":     map[string]*string{trainjob.GateKey: value},
	})
	if err == nil {
		_, err = client.Patch(ctx, gate.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	}
	if apierrors.IsNotFound(err) && createErr != nil {
		return fmt.Errorf("failed to create ConfigMap %q: %w", gate.Name, createErr)
	}
	if err != nil {
		return fmt.Errorf("failed to update ConfigMap %q: %w", gate.Name, err)
	}

	klog.FromContext(ctx).V(2).Info("Updated the gate", "object", klog.KObj(gate), "state", state)

	return nil
}
