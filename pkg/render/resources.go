package render

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
)

// mergeResources merges resourcesPerNode or a patch into a container's resources. If the override
// sets only the request or only the limit for a resource, and the API server would reject the
// merged result, both the request and the limit are set to the override's value.
func mergeResources(base, overrides *corev1.ResourceRequirements) {
	if overrides == nil {
		return
	}

	base.Limits = mergeMaps(base.Limits, overrides.Limits)
	base.Requests = mergeMaps(base.Requests, overrides.Requests)
	base.Claims = upsert(base.Claims, overrides.Claims, claimName)

	for name, request := range base.Requests {
		limit, hasLimit := base.Limits[name]
		exceedsLimit := hasLimit && request.Cmp(limit) > 0
		if !exceedsLimit && !RequestMustEqualLimit(name) {
			continue
		}

		_, setsLimit := overrides.Limits[name]
		_, setsRequest := overrides.Requests[name]
		if setsLimit && !setsRequest {
			base.Requests[name] = limit
		} else if setsRequest && !setsLimit {
			base.Limits = mergeMaps(base.Limits, corev1.ResourceList{name: request})
		}
	}
}

// RequestMustEqualLimit reports whether a resource cannot be overcommitted. This applies to
// extended resources and huge pages.
func RequestMustEqualLimit(name corev1.ResourceName) bool {
	return IsExtendedResource(name) || strings.HasPrefix(string(name), corev1.ResourceHugePagesPrefix)
}

// IsExtendedResource reports whether a resource name has a domain outside of kubernetes.io.
func IsExtendedResource(name corev1.ResourceName) bool {
	return strings.Contains(string(name), "/") && !strings.Contains(string(name), corev1.ResourceDefaultNamespacePrefix)
}

// IsDevice reports whether a resource is an extended resource, or the implicit resource of a DRA
// DeviceClass (KEP-5004).
func IsDevice(name corev1.ResourceName) bool {
	return IsExtendedResource(name) || strings.HasPrefix(string(name), resourcev1.ResourceDeviceClassPrefix)
}
