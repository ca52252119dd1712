package jobset

import (
	"context"
	"fmt"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/apierror"
	"github.com/trainjob/controller/pkg/informer"
	"github.com/trainjob/controller/pkg/render/gang"
)

// groups are the jobs that may have objects of a gang. The zero value knows nothing yet.
type groups struct {
	// made are those that this process has made one for, or has tried to.
	made informer.Memory[struct{}]

	mu sync.Mutex
	// found are the objects of a kind that there were when this process first looked; nil
	// where it may not look, and then every job may have one.
	found map[schema.GroupVersionKind]map[cache.ObjectName]bool
}

// mayHave says whether an object of a job's gang may be there.
func (h *helperWriter) mayHave(ctx context.Context, job *trainer.TrainJob, object gang.Reference) (bool, error) {
	g := &h.groups
	if _, made := g.made.Get(job); made {
		return true, nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	found, looked := g.found[object.Kind]
	if !looked {
		var err error
		if found, err = h.listGang(ctx, object.Kind); err != nil {
			return false, err
		}
		if g.found == nil {
			g.found = map[schema.GroupVersionKind]map[cache.ObjectName]bool{}
		}
		g.found[object.Kind] = found
	}
	return found == nil || found[cache.NewObjectName(job.Namespace, object.Name)], nil
}

// listGang reads the names of the objects of a kind that there are for jobs; nil without
// the right to, which earlier releases' roles do not give.
func (h *helperWriter) listGang(ctx context.Context, kind schema.GroupVersionKind) (map[cache.ObjectName]bool, error) {
	names := map[cache.ObjectName]bool{}
	options := metav1.ListOptions{Limit: 500}
	for {
		page, err := h.gangObjects(kind, metav1.NamespaceAll).List(ctx, options)
		switch meaning := apierror.Of(err); {
		case meaning == apierror.MissingKind || meaning == apierror.Gone:
			return names, nil // no such kind, no such group
		case meaning == apierror.Forbidden:
			return nil, nil
		case err != nil:
			return nil, fmt.Errorf("list objects of kind %s: %w", kind.Kind, err)
		}
		for i := range page.Items {
			// Those of another controller's that was here before have no label of ours.
			if owner := metav1.GetControllerOf(&page.Items[i]); owner != nil && owner.Kind == trainer.TrainJobKind {
				names[cache.MetaObjectToName(&page.Items[i])] = true
			}
		}
		if options.Continue = page.GetContinue(); options.Continue == "" {
			return names, nil
		}
	}
}
