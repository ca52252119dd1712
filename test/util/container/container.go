// Package container runs a container's command as a local process, for tests without a kubelet.
package container

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// Run runs the result of Command, and returns its output.
func Run(t *testing.T, container *corev1.Container, annotations map[string]string) string {
	t.Helper()
	cmd := Command(t, container, annotations)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("failed to run %q: %v\n%s", cmd.Args, err, out)
	}
	return string(out)
}

// Command returns a container's command. Like the kubelet, it resolves environment variables
// that refer to the pod's annotations, and expands $(NAME) references.
func Command(t *testing.T, container *corev1.Container, annotations map[string]string) *exec.Cmd {
	env, replacements := []string{"PATH=" + os.Getenv("PATH")}, []string{"$$", "$"}
	for _, variable := range container.Env {
		value := strings.NewReplacer(replacements...).Replace(variable.Value)
		if source := variable.ValueFrom; source != nil && source.FieldRef != nil {
			value = annotations[strings.TrimSuffix(strings.TrimPrefix(source.FieldRef.FieldPath, "metadata.annotations['"), "']")]
		}
		env, replacements = append(env, variable.Name+"="+value), append(replacements, "$("+variable.Name+")", value)
	}
	argv := slices.Concat(container.Command, container.Args)
	for i := range argv {
		argv[i] = strings.NewReplacer(replacements...).Replace(argv[i])
	}
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Env = env
	return cmd
}
