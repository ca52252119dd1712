package app

import (
	"context"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/discovery"
	"k8s.io/klog/v2"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

const crdPollInterval = time.Second

// requiredCRDs lists the custom resources without which the informers cannot sync.
var requiredCRDs = map[schema.GroupVersion][]string{
	trainer.SchemeGroupVersion: {"trainjobs", "trainingruntimes", "clustertrainingruntimes"},
	jobset.GroupVersion:        {"jobsets"},
}

// waitForCRDs returns when no required CRD is missing, or ctx is canceled. It logs one message,
// where the informers would log an error for each of their retries. It reports whether it waited.
func waitForCRDs(ctx context.Context, client discovery.DiscoveryInterface) bool {
	missing := missingCRDs(ctx, client)
	if len(missing) == 0 {
		return false
	}
	klog.FromContext(ctx).Info("Waiting for missing CRDs: run make install, or see docs/getting-started/installation.md", "crds", missing)

	// The only error is that ctx is canceled.
	_ = wait.PollUntilContextCancel(ctx, crdPollInterval, false, func(ctx context.Context) (bool, error) {
		return len(missingCRDs(ctx, client)) == 0, nil
	})

	return true
}

// missingCRDs returns the sorted names of the required CRDs that the API server does not serve.
func missingCRDs(ctx context.Context, client discovery.DiscoveryInterface) []string {
	var missing []string
	for version, resources := range requiredCRDs {
		var served metav1.APIResourceList
		err := client.RESTClient().Get().AbsPath("/apis", version.String()).Do(ctx).Into(&served)
		// Any other error says nothing about the CRDs. If it persists, the informers report it.
		if err != nil && !apierrors.IsNotFound(err) {
			continue
		}

		for _, resource := range resources {
			if !slices.ContainsFunc(served.APIResources, func(r metav1.APIResource) bool { return r.Name == resource }) {
				missing = append(missing, resource+"."+version.Group)
			}
		}
	}
	slices.Sort(missing)

	return missing
}
