package jobset

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/apierror"
	"github.com/trainjob/controller/pkg/queue"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/trainjob"
)

// helperWriter makes what the pods of a JobSet need beside it: files, keys and the group
// in which they are scheduled.
type helperWriter struct {
	configMaps corev1client.ConfigMapsGetter
	// labelled are the ConfigMaps with our label, from the cache.
	labelled   corelisters.ConfigMapLister
	secrets    corev1client.SecretsGetter
	gangs      dynamic.Interface
	clock      clock.PassiveClock
	missing    missingKinds
	pollPeriod time.Duration
	groups     groups
}

// ensure creates the helpers and returns nil on success; with renew it also updates those
// that exist. The gang comes first, because a missing scheduler is the likeliest failure.
func (h *helperWriter) ensure(ctx context.Context, job *trainer.TrainJob, objects *render.Objects, renew bool) *outcome {
	if failed := h.ensureGang(ctx, job, objects.Gang, renew); failed != nil {
		return failed
	}
	for _, cm := range objects.ConfigMaps {
		if failed := h.ensureConfigMap(ctx, job, cm, renew); failed != nil {
			return failed
		}
	}
	return h.ensureKeys(ctx, job, objects.Keys)
}

// ensureConfigMap creates a ConfigMap. One that is there already has the right content,
// unless the snapshot was taken anew and a new JobSet is built from it.
func (h *helperWriter) ensureConfigMap(ctx context.Context, job *trainer.TrainJob, wanted *corev1.ConfigMap, renew bool) *outcome {
	client := h.configMaps.ConfigMaps(wanted.Namespace)
	have, err := h.labelled.ConfigMaps(wanted.Namespace).Get(wanted.Name)
	if err != nil || trainjob.OwnershipOf(job, have) != trainjob.Ours {
		_, err := client.Create(ctx, wanted, metav1.CreateOptions{})
		if err == nil {
			return nil
		}
		if apierror.Of(err) != apierror.Exists {
			return h.refused(job, "ConfigMap", wanted.Name, err)
		}
		if have, err = client.Get(ctx, wanted.Name, metav1.GetOptions{}); err != nil {
			return &outcome{err: queue.RetryAfter(fmt.Errorf("read ConfigMap %q: %w", wanted.Name, err), requeueDelay)}
		}
		if failed := h.checkOwner(job, "ConfigMap", have); failed != nil {
			return failed
		}
	}
	if !renew || holds(have.Data, wanted.Data) {
		return nil
	}
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"uid": have.UID, "resourceVersion": have.ResourceVersion}, "data": wanted.Data,
	})
	if err == nil {
		_, err = client.Patch(ctx, wanted.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	}
	if err != nil {
		return h.refused(job, "ConfigMap", wanted.Name, err)
	}
	return nil
}

// holds says whether a ConfigMap has all the data that is wanted; a patch takes none away.
func holds(have, wanted map[string]string) bool {
	for key, value := range wanted {
		if got, found := have[key]; !found || got != value {
			return false
		}
	}
	return true
}

// ensureKeys creates a Secret with keys. Its name has a part of the job's UID in it, so
// one that is there is the one this very job was given.
func (h *helperWriter) ensureKeys(ctx context.Context, job *trainer.TrainJob, wanted *render.KeySecret) *outcome {
	if wanted == nil {
		return nil
	}
	secret, err := withKeys(wanted)
	if err != nil {
		return &outcome{err: err}
	}
	_, err = h.secrets.Secrets(secret.Namespace).Create(ctx, secret, metav1.CreateOptions{})
	if err != nil && apierror.Of(err) != apierror.Exists {
		return h.refused(job, "Secret", secret.Name, err)
	}
	return nil
}

// checkOwner returns nil if an existing helper is the job's own and is not being deleted.
func (h *helperWriter) checkOwner(job *trainer.TrainJob, kind string, object metav1.Object) *outcome {
	conflict := trainjob.Conflict(job, kind, object, trainer.ReasonJobSetConflict)
	switch {
	case conflict == nil && object.GetDeletionTimestamp().IsZero():
		return nil
	case trainjob.OwnershipOf(job, object) == trainjob.Foreign:
		return &outcome{requeueAfter: min(trainjob.RecheckAfter(job, h.clock.Now()), h.pollPeriod), blocked: conflict}
	}
	return &outcome{requeueAfter: requeueDelay, blocked: conflict} // gone in a moment
}

// refused is the outcome of a failed write of a helper.
func (h *helperWriter) refused(job *trainer.TrainJob, kind, name string, err error) *outcome {
	wrapped := fmt.Errorf("write %s %q: %w", kind, name, err)
	if !apierror.Of(err).RefusesCreate() {
		return &outcome{err: wrapped}
	}
	return ptr.To(rejected(job, h.clock.Now(), trainjob.Refusal(kind, name, err), wrapped))
}
