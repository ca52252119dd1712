package gang

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"
)

// TestStreamingLists checks that the informers fill their caches from watches, so that the controller does not hold a whole list
// in memory. It is in this package because the prebuilt etcd is too old for streaming.
//
// It checks only the startup. Other tests restart the API server, and client-go falls back to a list if a watch is rejected.
func TestStreamingLists(t *testing.T) {
	streamed := sets.New[string]()
	for _, request := range startupRequests {
		if request.Verb == "list" {
			t.Errorf("the controller listed %s", request.RequestURI)
		}
		if strings.Contains(request.RequestURI, "sendInitialEvents=true") {
			streamed.Insert(request.Resource)
		}
	}

	want := sets.New("trainjobs", "trainingruntimes", "clustertrainingruntimes", "jobsets", "jobs", "pods", "configmaps")
	if missing := want.Difference(streamed); missing.Len() > 0 {
		t.Errorf("the controller did not stream %v", sets.List(missing))
	}
}
