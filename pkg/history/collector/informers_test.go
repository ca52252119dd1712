package collector

import (
	"context"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
)

// expiringClient lists pods in two pages and does not stream lists. Its first continue token has expired.
type expiringClient struct {
	t       *testing.T
	expired bool
}

func (c *expiringClient) List(_ context.Context, options metav1.ListOptions) (*corev1.PodList, error) {
	if options.Limit != listPageSize || options.ResourceVersion != "" || options.LabelSelector != "selector" {
		c.t.Errorf("got options %+v, want a page of %d with the selector and no resourceVersion", options, listPageSize)
	}
	page := func(name, next string) *corev1.PodList {
		return &corev1.PodList{
			ListMeta: metav1.ListMeta{ResourceVersion: "1", Continue: next},
			Items:    []corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Name: name}}},
		}
	}
	switch {
	case !c.expired && options.Continue == "":
		return page("deleted", "old"), nil
	case options.Continue == "old":
		c.expired = true
		return nil, apierrors.NewResourceExpired("the continue token is too old")
	case options.Continue == "":
		return page("first", "new"), nil
	default:
		return page("second", ""), nil
	}
}

func (c *expiringClient) Watch(_ context.Context, options metav1.ListOptions) (watch.Interface, error) {
	if options.SendInitialEvents != nil {
		return nil, apierrors.NewBadRequest("the WatchList feature gate is disabled")
	}
	return watch.NewFake(), nil
}

func TestInformerRestartsExpiredList(t *testing.T) {
	identity := func(obj any) (any, error) { return obj, nil }
	informer := newInformer[*corev1.PodList](&expiringClient{t: t}, &corev1.Pod{}, "selector", identity)
	ctx, cancel := context.WithTimeout(t.Context(), wait.ForeverTestTimeout)
	defer cancel()
	go informer.RunWithContext(ctx)
	if !cache.WaitForCacheSync(ctx.Done(), informer.HasSynced) {
		t.Fatal("timed out waiting for the cache to sync")
	}
	got, want := informer.GetStore().ListKeys(), []string{"first", "second"}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("got cached pods %v, want %v", got, want)
	}
}
