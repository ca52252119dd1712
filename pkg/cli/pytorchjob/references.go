package pytorchjob

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// computedIndex matches the start of an index that a program computes, as in job-worker-$i,
// job-worker-{i}, job-worker-%d or "job-worker-" + i.
const computedIndex = `[${%"'` + "`" + `]|$`

var (
	rendezvousFlagRegexp = regexp.MustCompile(`--rdzv[-_](endpoint|backend)`)
	// computedHostRegexp matches a replica's name that starts with a variable, as in ${JOB}-master-0.
	computedHostRegexp = regexp.MustCompile(`([})]|\$\w+)-(master-0\b|(master|worker)-(` + computedIndex + `)|worker-\d+\b)`)
	// convertedHostRegexp matches the end of a host name in a TrainJob that keeps both templates.
	convertedHostRegexp = regexp.MustCompile(`-(master|worker)-[^\s.,]+-0\.`)
	// notHostRegexp matches what makes such a name a file or a run's label, as in /logs/${RUN}-worker-$RANK.
	notHostRegexp = regexp.MustCompile(`[^/]/\$\{?\w+\}?-|-worker-\$[{(]?\w*RANK`)
	// bucketRegexp matches the scheme of a URL that starts with a bucket, not a host.
	bucketRegexp = regexp.MustCompile(`^(s3a?|gs|hf)://`)
)

// hostname returns the DNS name of the pod with the given index.
func (c *converter) hostname(job string, index int) string {
	switch {
	case c.isUniform():
		return fmt.Sprintf("%s-%s-0-%d.%[1]s", job, c.groups[0].name, index)
	case index == 0:
		return fmt.Sprintf("%s-%s-0-0.%[1]s", job, master)
	}
	return fmt.Sprintf("%s-%s-%d-0.%[1]s", job, worker, index-1)
}

// convertReferences updates the references to Training Operator's names in a group's template, and
// reports those that it cannot update.
func (c *converter) convertReferences(group *podGroup) {
	ownName := newOwnNameUses(&group.template.Spec)
	replicaRegexp := newReplicaRegexp(c.source.Name)

	content := rewriteStrings(toUnstructured(&group.template), "", group.path, func(key, value string, path *field.Path) string {
		// convertFieldRef handles a field path, and the template's own metadata selects nothing.
		if key != "fieldPath" && !strings.HasPrefix(path.String(), group.path.Child("metadata").String()) {
			c.rejectOperatorLabel(group, value, path)
		}
		c.checkOwnName(ownName, key, value, path)
		if rendezvousFlagRegexp.MatchString(value) {
			c.warn(path, "overrides torchrun's rendezvous, which the TrainJob configures and which might not find its host; "+
				"remove the --rdzv flags")
		}

		switch key {
		case "containerName", "kubectl.kubernetes.io/default-container":
			if value == mainContainer {
				return trainer.ContainerNode
			}
		case "command", "args", "value", "host":
			hosts := notHostRegexp.ReplaceAllString(convertedHostRegexp.ReplaceAllString(value, " "), " ")
			if name := computedHostRegexp.FindString(hosts); name != "" {
				c.rejectComputedHost(name, path)
			}
			if c.source.Name == "" {
				return value // A generated name cannot appear in the template.
			}
			return replicaRegexp.ReplaceAllStringFunc(value, func(match string) string {
				return c.convertHostname(replicaRegexp.FindStringSubmatch(match), path)
			})
		}

		return value
	})

	group.template = corev1.PodTemplateSpec{}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(content.(map[string]any), &group.template); err != nil {
		c.errs = append(c.errs, field.InternalError(group.path, err))
	}
}

// newReplicaRegexp returns a pattern for the names of a PyTorchJob's replicas. Its groups are the
// text before the name, which excludes a directory, the replica type, the index, a domain or file
// extension after it, and the start of a computed index. The last three are empty if the name has no
// index, or is already a TrainJob's.
func newReplicaRegexp(job string) *regexp.Regexp {
	return regexp.MustCompile(`(^|[^a-z0-9/-]|:-|\w*:?//)` + regexp.QuoteMeta(job) +
		`-(master|worker)\b(?:-[^\s.,]+-0\.|-(\d+)\b(\.[a-z][a-z0-9.-]*)?|(-(?:` + computedIndex + `)))?`)
}

// convertHostname returns the replacement for a match of a replica's name.
func (c *converter) convertHostname(match []string, path *field.Path) string {
	text := match[0]
	prefix := match[1]
	replicaType := match[2]
	suffix := match[4]
	name := strings.TrimSuffix(strings.TrimPrefix(text, prefix), suffix)

	if bucketRegexp.MatchString(prefix) {
		return text
	}
	if isDomain := suffix == "" || suffix == "."+c.source.Namespace || strings.Contains(suffix, ".svc"); !isDomain {
		c.reject(path, name+suffix, "can be a host name, which changes, or a file; add .svc to a host name, or start a file with ./")
		return text
	}
	if isComputed := match[5] != ""; isComputed {
		c.rejectComputedHost(name, path)
		return text
	}

	index, err := strconv.Atoi(match[3])
	if err != nil {
		c.warn(path, "if %s is part of a host name, check it: pod 1 is now %s", name, c.hostname(c.source.Name, 1))
		return text
	}

	if replicaType == worker && c.hasMaster {
		index++
	}

	hostname := c.hostname(c.source.Name, index)
	c.warn(path, "replaced the host name %s with %s", name, hostname)
	return prefix + hostname + suffix
}

// rejectComputedHost rejects a host name that would not resolve. Scripts usually wait until it does.
func (c *converter) rejectComputedHost(name string, path *field.Path) {
	c.reject(path, name, "computes a host name that no longer exists; use the new names: pod 0 is %s, and pod 1 is %s",
		c.hostname("NAME", 0), c.hostname("NAME", 1))
}

// convertContainerAnnotations updates the annotations whose key names the training container. The
// API server rejects a pod whose AppArmor annotation names a missing container.
func (c *converter) convertContainerAnnotations(group *podGroup) {
	annotations := group.template.Annotations
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		prefix, hasName := strings.CutSuffix(key, mainContainer)
		if !hasName {
			continue
		}

		isSecurityProfile := strings.HasPrefix(prefix, "container.") && strings.HasSuffix(prefix, ".kubernetes.io/")
		switch {
		case isSecurityProfile || strings.HasSuffix(prefix, "/container."):
			annotations[prefix+trainer.ContainerNode] = annotations[key]
			delete(annotations, key)
		case strings.HasSuffix(prefix, "/") || strings.HasSuffix(prefix, "."):
			c.warn(group.path.Child("metadata", "annotations").Key(key),
				"no longer applies to the training container; replace %s with %s in the key", mainContainer, trainer.ContainerNode)
		}
	}
}

// CheckCompanion returns an error for each field of another object, such as a Service, a
// NetworkPolicy or a ConfigMap with a script, that would no longer find the pods of the converted
// PyTorchJobs with the given names.
func CheckCompanion(object map[string]any, jobs []string) error {
	var replicaRegexps []*regexp.Regexp
	for _, job := range jobs {
		if job != "" { // A generated name cannot appear in another object.
			replicaRegexps = append(replicaRegexps, newReplicaRegexp(job))
		}
	}

	var errs field.ErrorList
	check := func(_, value string, path *field.Path) string {
		if label := operatorLabelRegexp.FindString(value); label != "" {
			errs = append(errs, field.Invalid(path, label, missingLabelMessage))
		}
		for _, pattern := range replicaRegexps {
			for _, match := range pattern.FindAllStringSubmatch(value, -1) {
				if hasIndex := match[3] != "" || match[5] != ""; hasIndex {
					errs = append(errs, field.Invalid(path, strings.TrimPrefix(match[0], match[1]),
						"this host name no longer exists; use the environment variable MASTER_ADDR, or a pod's new name"))
				}
			}
		}
		return value
	}

	for _, key := range slices.Sorted(maps.Keys(object)) {
		if key != "metadata" && key != "status" {
			rewriteStrings(object[key], key, field.NewPath(key), check)
		}
	}

	return joinErrors("", errs)
}

// rewriteStrings replaces each string in an unstructured value with the result of rewrite. key is
// the name of the field that holds the value. Map keys are also passed to rewrite, but are not
// replaced.
func rewriteStrings(value any, key string, path *field.Path, rewrite func(key, value string, path *field.Path) string) any {
	switch value := value.(type) {
	case string:
		return rewrite(key, value, path)
	case []any:
		for i := range value {
			value[i] = rewriteStrings(value[i], key, path.Index(i), rewrite)
		}
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			rewrite("", name, path)
			value[name] = rewriteStrings(value[name], name, path.Child(name), rewrite)
		}
	}

	return value
}
