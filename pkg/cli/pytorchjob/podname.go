package pytorchjob

import (
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// This file finds a pod's uses of its own name. A replica's name includes its type and index, and
// stays the same after a restart. The name of a Job's pod has a random suffix.

const (
	// hostnameCommand excludes the flags that print an IP address.
	hostnameCommand = `hostname( -[sf])?`
	// ownNameInPython matches the end of an expression such as socket.gethostname().
	ownNameInPython = `(gethostname\(\)|platform\.node\(\)|["']HOSTNAME["'][])])`
)

var (
	// ownNameRegexp matches the usual ways in which a pod reads its own name.
	ownNameRegexp = regexp.MustCompile(`\$[{(]?HOSTNAME|\$\(` + hostnameCommand + `\)|/etc/hostname|^metadata\.name$|` + ownNameInPython)
	// ownNameCopyRegexp matches a shell assignment of the name. Its first group is the variable.
	ownNameCopyRegexp = regexp.MustCompile(`\b(\w+)="?\$(\(` + hostnameCommand + `\)|\{?HOSTNAME\b)`)
)

// ownNameVariables returns a pattern for the variables that hold a pod's name.
func ownNameVariables(pod *corev1.PodSpec) string {
	variables := []string{"HOSTNAME"}
	for _, container := range slices.Concat(pod.InitContainers, pod.Containers) {
		for _, env := range container.Env {
			if source := env.ValueFrom; source != nil && source.FieldRef != nil && source.FieldRef.FieldPath == "metadata.name" {
				variables = append(variables, regexp.QuoteMeta(env.Name))
			}
		}
		for _, match := range ownNameCopyRegexp.FindAllStringSubmatch(strings.Join(slices.Concat(container.Command, container.Args), " "), -1) {
			variables = append(variables, match[1])
		}
	}

	return `(` + strings.Join(variables, "|") + `)`
}

// ownNameUses holds the patterns for the uses of a pod's name that depend on its format.
type ownNameUses struct {
	// parsed matches a script that takes the name apart or compares it, as in ${HOSTNAME##*-}.
	parsed *regexp.Regexp
	// directory matches a directory with the name, as in /checkpoints/$POD.
	directory *regexp.Regexp
	// inSubPath matches a reference to the name in a subPathExpr.
	inSubPath *regexp.Regexp
}

func newOwnNameUses(pod *corev1.PodSpec) ownNameUses {
	variable := ownNameVariables(pod)
	name := `(\$[{(]?` + variable + `\b[})]?|\$\(` + hostnameCommand + `\))`
	const comparison = ` (==?|!=|=~) +`

	return ownNameUses{
		parsed: regexp.MustCompile(strings.Join([]string{
			`\$\{` + variable + `([#%/]|: ?[\d(]|: -)`,
			`(` + name + `|\b` + hostnameCommand + `)"? *\| *(awk|cut|grep|rev|sed|tr)\b`,
			name + `"? *` + comparison,
			`\[ +\S+` + comparison + `"?` + name,
			`\bcase +"?` + name,
			ownNameInPython + `(\.(r?split|startswith|endswith)\b| *[=!]=)|["'] (not )?in [\w.[(]*` + ownNameInPython,
		}, "|")),
		directory: regexp.MustCompile(`[\w})]/` + name + `([/\s"';]|$)`),
		inSubPath: regexp.MustCompile(`\$\(` + variable + `\)`),
	}
}

// checkOwnName reports a value that uses the pod's name.
func (c *converter) checkOwnName(uses ownNameUses, key, value string, path *field.Path) {
	// Unlike PET_NODE_RANK, both of these are also available to init containers and elastic pods.
	index := "JOB_COMPLETION_INDEX, which is 0 in the Master"
	if !c.isUniform() {
		index = "a variable with a fieldRef to the label training.kubeflow.org/replica-index"
	}

	const lostFiles = "the pod's name now changes on every restart, so the pod would lose its files; use %s"
	switch {
	case key == "subPathExpr" && uses.inSubPath.MatchString(value):
		c.reject(path, value, lostFiles, index)
	case uses.parsed.MatchString(value):
		c.reject(path, uses.parsed.FindString(value), "depends on the format of the pod's name, which changes; use %s", index)
	case uses.directory.MatchString(value):
		c.reject(path, uses.directory.FindString(value)[1:], lostFiles, index)
	case ownNameRegexp.MatchString(value):
		c.warn(path, "reads the pod's name, which now has another format and changes on every restart; "+
			"if you derive a rank or a checkpoint's path from it, use %s", index)
	}
}
