package controller

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/pager"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller/informers"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// GetLiveChildren is like Informers.Children, but reads the Jobs and pods from the API server. It reads the Jobs first, so that
// the pods show everything that the Jobs have concluded from. If js is nil, it omits the pods that have terminated.
func (c *Config) GetLiveChildren(ctx context.Context, job *trainer.TrainJob, js *jobset.JobSet) (podinfo.Children, error) {
	options := metav1.ListOptions{LabelSelector: jobset.JobSetNameKey + "=" + job.Name}
	jobs, err := listInPages(ctx, c.KubeClient.BatchV1().Jobs(job.Namespace).List, options, podinfo.FromJob)
	if err != nil {
		return podinfo.Children{}, fmt.Errorf("failed to list Jobs: %w", err)
	}

	if js == nil {
		options.FieldSelector = "status.phase!=Succeeded,status.phase!=Failed"
	}
	pods, err := listInPages(ctx, c.KubeClient.CoreV1().Pods(job.Namespace).List, options, informers.TrimPod)
	if err != nil {
		return podinfo.Children{}, fmt.Errorf("failed to list pods: %w", err)
	}

	return c.Informers.ChildrenFrom(job, js, jobs, pods), nil
}

// listPageSize is the number of full objects in one response to a live list.
const listPageSize = 100

// listInPages calls the List method of a generated client for one page at a time, and returns the trimmed items.
func listInPages[List, Item runtime.Object, Trimmed any](
	ctx context.Context, list func(context.Context, metav1.ListOptions) (List, error), options metav1.ListOptions, trim func(Item) Trimmed,
) ([]Trimmed, error) {
	pages := pager.ListPager{
		PageSize: listPageSize,
		PageFn: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			return list(ctx, options)
		},
	}

	var items []Trimmed
	err := pages.EachListItemWithAlloc(ctx, options, func(obj runtime.Object) error {
		items = append(items, trim(obj.(Item)))
		return nil
	})

	return items, err
}
