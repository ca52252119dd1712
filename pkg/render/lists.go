package render

import (
	"cmp"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
)

// The functions in this file merge lists and maps in linear time, because the input size is
// user-controlled. They may modify base, and the result may share memory with both arguments.

// mergeMaps copies the entries of overrides into base, allocating base if necessary.
func mergeMaps[M ~map[K]V, K comparable, V any](base, overrides M) M {
	if base == nil && len(overrides) > 0 {
		base = make(M, len(overrides))
	}
	maps.Copy(base, overrides)
	return base
}

// upsert replaces items in base with the overrides that have the same key, and appends the remaining
// overrides. It drops later duplicates of a replaced item, because they would shadow the override.
func upsert[T any, K comparable](base, overrides []T, key func(*T) K) []T {
	if len(overrides) == 0 {
		return base
	}

	replacements := indexBy(overrides, key)
	merged := make([]T, 0, len(base)+len(overrides))
	done := sets.New[K]()
	for _, item := range slices.Concat(base, overrides) {
		k := key(&item)
		if replacement := replacements[k]; replacement == nil {
			merged = append(merged, item)
		} else if !done.Has(k) {
			merged = append(merged, *replacement)
			done.Insert(k)
		}
	}

	return merged
}

// appendMissing appends the items whose keys are not in base yet.
func appendMissing[T any, K comparable](base, items []T, key func(*T) K) []T {
	present := sets.KeySet(indexBy(base, key))
	for i := range items {
		if k := key(&items[i]); !present.Has(k) {
			present.Insert(k)
			base = append(base, items[i])
		}
	}
	return base
}

// indexBy maps each key to the last item in list with that key.
func indexBy[T any, K comparable](list []T, key func(*T) K) map[K]*T {
	index := make(map[K]*T, len(list))
	for i := range list {
		index[key(&list[i])] = &list[i]
	}
	return index
}

// injectEnv prepends the injected variables, so that existing variables can reference them with $(NAME),
// and removes existing variables with the same names.
func injectEnv(base, injected []corev1.EnvVar) []corev1.EnvVar {
	reserved := indexBy(injected, envName)
	return slices.Concat(injected, slices.DeleteFunc(base, func(env corev1.EnvVar) bool { return reserved[env.Name] != nil }))
}

// The following functions return the merge key of a list item.

func claimName(c *corev1.ResourceClaim) string       { return c.Name }
func containerName(c *corev1.Container) string       { return c.Name }
func envName(e *corev1.EnvVar) string                { return e.Name }
func gateName(g *corev1.PodSchedulingGate) string    { return g.Name }
func mountPath(m *corev1.VolumeMount) string         { return m.MountPath }
func podClaimName(c *corev1.PodResourceClaim) string { return c.Name }
func volumeName(v *corev1.Volume) string             { return v.Name }

// portKey identifies a container port by its number and protocol.
func portKey(p *corev1.ContainerPort) corev1.ContainerPort {
	return corev1.ContainerPort{ContainerPort: p.ContainerPort, Protocol: cmp.Or(p.Protocol, corev1.ProtocolTCP)}
}

// tolerationKey identifies a toleration by all of its fields.
func tolerationKey(t *corev1.Toleration) string { return t.String() }
