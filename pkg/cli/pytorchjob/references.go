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

var (
	// operatorLabelRegexp matches the labels that Training Operator and its predecessor set on pods.
	operatorLabelRegexp  = regexp.MustCompile(`training\.kubeflow\.org/[a-z-]+|pytorch[-_](job[-_]name|replica-(type|index))`)
	rendezvousFlagRegexp = regexp.MustCompile(`--rdzv[-_](endpoint|backend)`)
	// computedHostRegexp matches a replica's name that starts with a variable, as in ${JOB}-master-0.
	computedHostRegexp = regexp.MustCompile(`([})]|\$\w+)-(master|worker)-`)
	// ownNameRegexp matches the usual ways in which a pod reads its own name.
	ownNameRegexp = regexp.MustCompile(`\$[{(]?HOSTNAME|\$\(hostname\b|^metadata\.name$`)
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
// warns about those that it cannot update.
func (c *converter) convertReferences(group *podGroup) {
	// The first group is the text before the name, and excludes a directory. The last is empty if
	// the index is computed, as in job-worker-$i.
	replicaRegexp := regexp.MustCompile(`(^|[^a-z0-9/-]|:-|//)` + regexp.QuoteMeta(c.source.Name) + `-(master|worker)\b(?:-(\d+)\b)?`)
	content := rewriteStrings(toUnstructured(&group.template), "", group.path, func(key, value string, path *field.Path) string {
		if label := operatorLabelRegexp.FindString(value); label != "" {
			c.warn(path, "the pods no longer get the label %s; use JobSet's labels or the environment variable PET_NODE_RANK", label)
		}
		if ownNameRegexp.MatchString(value) {
			c.warn(path, "reads the pod's name, which has another format now; use PET_NODE_RANK if you derive a rank from it")
		}
		if computedHostRegexp.MatchString(value) {
			c.warn(path, "if this computes a host name, update it: pod 0 is now %s", c.hostname("NAME", 0))
		}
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

// convertHostname returns the replacement for a match of a replica's name.
func (c *converter) convertHostname(match []string, path *field.Path) string {
	text := match[0]
	prefix := match[1]
	replicaType := match[2]

	index, err := strconv.Atoi(match[3])
	if err != nil {
		c.warn(path, "if %s is part of a host name, update it: pod 1 is now %s", strings.TrimPrefix(text, prefix), c.hostname(c.source.Name, 1))
		return text
	}

	if replicaType == worker && c.hasMaster {
		index++
	}

	hostname := c.hostname(c.source.Name, index)
	c.warn(path, "replaced the host name %s with %s", strings.TrimPrefix(text, prefix), hostname)
	return prefix + hostname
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
