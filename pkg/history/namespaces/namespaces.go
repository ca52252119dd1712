// Package namespaces reads namespaces from the API server.
//
// A namespace can be deleted, and its name given to another team, while the watch of an informer is
// behind. A decision about who owns or reads a record therefore needs a live read.
package namespaces

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
)

// Getter returns the namespace that has a name now, or nil if there is none.
type Getter func(ctx context.Context, name string) (*corev1.Namespace, error)

// NewGetter returns a Getter for the cluster in config. It is not rate limited, so callers must cache the results.
func NewGetter(config *rest.Config) (Getter, error) {
	config = rest.CopyConfig(config)
	config.QPS = -1
	client, err := typedcorev1.NewForConfig(config)
	if err != nil {
		return nil, err
	}

	return func(ctx context.Context, name string) (*corev1.Namespace, error) {
		// Unlike a get, a list needs no permission that the informer lacks.
		selector := fields.OneTermEqualSelector(metav1.ObjectNameField, name)
		list, err := client.Namespaces().List(ctx, metav1.ListOptions{FieldSelector: selector.String()})
		if err != nil {
			return nil, fmt.Errorf("failed to read namespace %q: %w", name, err)
		}
		if len(list.Items) == 0 {
			return nil, nil
		}

		return &list.Items[0], nil
	}, nil
}
