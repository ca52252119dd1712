package controllertest

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/discovery"
	discoveryfake "k8s.io/client-go/discovery/fake"
	clienttesting "k8s.io/client-go/testing"
	jobsetscheme "sigs.k8s.io/jobset/client-go/clientset/versioned/scheme"
	jobsetv1alpha2 "sigs.k8s.io/jobset/client-go/clientset/versioned/typed/jobset/v1alpha2"
	jobsetv1alpha2fake "sigs.k8s.io/jobset/client-go/clientset/versioned/typed/jobset/v1alpha2/fake"
)

// JobSetClientset is a fake clientset for JobSets. JobSet's own does not compile with client-go 0.38,
// because its apply configurations use an older structured-merge-diff.
type JobSetClientset struct {
	clienttesting.Fake
	tracker clienttesting.ObjectTracker
}

// newJobSetClientset returns a clientset that serves only watches. The fixture adds the other reactors.
func newJobSetClientset() *JobSetClientset {
	c := &JobSetClientset{tracker: clienttesting.NewObjectTracker(jobsetscheme.Scheme, jobsetscheme.Codecs.UniversalDecoder())}
	c.AddWatchReactor("*", func(action clienttesting.Action) (bool, watch.Interface, error) {
		var options metav1.ListOptions
		if action, ok := action.(clienttesting.WatchActionImpl); ok {
			options = action.ListOptions
		}
		watcher, err := c.tracker.Watch(action.GetResource(), action.GetNamespace(), options)

		return true, watcher, err
	})

	return c
}

// JobsetV1alpha2 returns JobSet's fake typed client.
func (c *JobSetClientset) JobsetV1alpha2() jobsetv1alpha2.JobsetV1alpha2Interface {
	return &jobsetv1alpha2fake.FakeJobsetV1alpha2{Fake: &c.Fake}
}

// Discovery returns a fake discovery client.
func (c *JobSetClientset) Discovery() discovery.DiscoveryInterfaces {
	return &discoveryfake.FakeDiscovery{Fake: &c.Fake}
}

// IsWatchListSemanticsUnSupported makes informers list, because the tracker cannot stream a list.
func (c *JobSetClientset) IsWatchListSemanticsUnSupported() bool { return true }
