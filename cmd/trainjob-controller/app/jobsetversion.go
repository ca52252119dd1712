package app

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/discovery"
	"k8s.io/klog/v2"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
)

// schemaTimeout limits how long the check of JobSet's version can delay the startup.
const schemaTimeout = 5 * time.Second

var errOldJobSet = errors.New("CRD jobsets.jobset.x-k8s.io is older than JobSet v0.11: upgrade JobSet and its CRD, which helm upgrade skips")

// openAPISchema holds the field names of an OpenAPI schema.
type openAPISchema struct {
	Properties map[string]openAPISchema `json:"properties"`
	Items      *openAPISchema           `json:"items"`
}

// checkJobSetVersion returns an error if JobSet is older than v0.9, and logs an error if it is older
// than v0.11. JobSet's CRD does not state its version, so the check looks for the fields that these
// releases added. It passes if the schema is unavailable.
func checkJobSetVersion(ctx context.Context, client discovery.DiscoveryInterface) error {
	fields := jobSetSpecFields(ctx, client)
	replicatedJob := fields["replicatedJobs"].Items
	if replicatedJob == nil {
		return nil
	}

	// Before v0.9, pods lack the label with their JobSet's UID. Every crash would look like a deleted
	// pod, and restart the TrainJob without using a retry.
	if _, found := replicatedJob.Properties["groupName"]; !found {
		return errOldJobSet
	}

	// v0.9 and v0.10 run most TrainJobs. Keep running, because suspending a TrainJob needs our webhook.
	if _, found := fields["volumeClaimPolicies"]; !found {
		klog.FromContext(ctx).Error(errOldJobSet, "Unsupported JobSet version, TrainJobs with volumeClaimPolicies can fail")
	}

	return nil
}

// jobSetSpecFields returns the fields of a JobSet's spec, or nil if it cannot read them in time. It
// uses the OpenAPI document, which every authenticated user can read, unlike the CRD.
func jobSetSpecFields(ctx context.Context, client discovery.DiscoveryInterface) map[string]openAPISchema {
	var document struct {
		Components struct {
			Schemas map[string]openAPISchema `json:"schemas"`
		} `json:"components"`
	}
	err := wait.PollUntilContextTimeout(ctx, crdPollInterval, schemaTimeout, true, func(ctx context.Context) (bool, error) {
		data, err := client.RESTClient().Get().AbsPath("/openapi/v3/apis", jobset.GroupVersion.String()).DoRaw(ctx)
		// The API server publishes the schema of a new CRD shortly after it serves the resource.
		if apierrors.IsNotFound(err) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		return true, json.Unmarshal(data, &document)
	})
	if err != nil {
		return nil
	}

	return document.Components.Schemas["io.x-k8s.jobset.v1alpha2.JobSet"].Properties["spec"].Properties
}
