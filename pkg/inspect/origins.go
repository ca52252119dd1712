package inspect

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
)

// Origin says where one part of a job's pods comes from.
type Origin struct {
	Job string `json:"job"`
	// Container is empty for what belongs to the whole pod.
	Container string `json:"container,omitempty"`
	// What the part is: image, command, arg, env, port, mount, resource, volume, …
	What string `json:"what"`
	// Name within its kind, such as the variable's; empty where there is only one.
	Name  string `json:"name,omitempty"`
	Value string `json:"value"`
	// From is the layer that gave the part its value.
	From string `json:"from"`
}

// Origins lists every part of the pods that would be built for a job, with the layer it
// comes from. It builds the job several times, with one layer more each time, and looks
// at which layer a part has changed for the last time. The error is that of render.Render.
func Origins(job *trainer.TrainJob, runtime render.Runtime) ([]Origin, error) {
	var all []Origin
	known := map[Origin]int{} // by everything but Value and From
	layers := layersOf(job, runtime)
	for i, layer := range layers {
		objects, err := render.Render(layer.job, layer.runtime)
		if err != nil {
			if i == len(layers)-1 {
				return nil, err
			}
			continue // what this layer brings is seen with the next one
		}
		parts := partsOf(objects.JobSet)
		present := map[Origin]bool{}
		for _, part := range parts {
			value := part.Value
			part.Value = ""
			present[part] = true
			at, found := known[part]
			if !found {
				known[part] = len(all)
				at = len(all)
				all = append(all, part)
			}
			if !found || all[at].Value != value {
				all[at].Value, all[at].From = value, layer.name
			}
		}
		// A part that a layer takes away is no part, and new if it comes back.
		var kept []Origin
		for _, part := range all {
			key := part
			key.Value, key.From = "", ""
			if present[key] {
				known[key] = len(kept)
				kept = append(kept, part)
			} else {
				delete(known, key)
			}
		}
		all = kept
	}
	slices.SortStableFunc(all, func(a, b Origin) int {
		return cmp.Or(cmp.Compare(a.Job, b.Job), cmp.Compare(a.Container, b.Container), cmp.Compare(a.What, b.What))
	})
	return all, nil
}

type layer struct {
	name    string
	job     *trainer.TrainJob
	runtime render.Runtime
}

// layersOf are the inputs of a job in the order in which they are laid on top of each other.
func layersOf(job *trainer.TrainJob, runtime render.Runtime) []layer {
	bare := job.DeepCopy()
	bare.Spec.RuntimePatches, bare.Spec.Trainer, bare.Spec.Initializer = nil, nil, nil
	template := runtime
	template.Spec = *runtime.Spec.DeepCopy()
	template.Spec.PodGroupPolicy = nil
	if policy := template.Spec.MLPolicy; policy != nil {
		template.Spec.MLPolicy = &trainer.MLPolicy{NumNodes: policy.NumNodes}
	}
	all := []layer{{"runtime " + runtime.Name, bare, template}}
	for i, patch := range job.Spec.RuntimePatches {
		patched := bare.DeepCopy()
		patched.Spec.RuntimePatches = job.Spec.RuntimePatches[:i+1]
		all = append(all, layer{"patch of " + patch.Manager, patched, template})
	}
	all = append(all, layer{"job", job, template})
	if policy := runtime.Spec.MLPolicy; policy != nil {
		framed := template
		framed.Spec.MLPolicy = policy
		all = append(all, layer{"framework", job, framed})
	}
	if runtime.Spec.PodGroupPolicy != nil {
		all = append(all, layer{"gang policy", job, runtime})
	}
	return all
}

// partsOf are the parts of a JobSet's pods, each with what it is and its value.
func partsOf(js *jobset.JobSet) []Origin {
	var all []Origin
	for i := range js.Spec.ReplicatedJobs {
		rj := &js.Spec.ReplicatedJobs[i]
		add := func(container, what, name, value string) {
			all = append(all, Origin{Job: rj.Name, Container: container, What: what, Name: name, Value: value})
		}
		add("", "pods", "", fmt.Sprint(ptr.Deref(rj.Template.Spec.Parallelism, 1)))
		podParts(&rj.Template.Spec.Template, add)
		spec := &rj.Template.Spec.Template.Spec
		for _, containers := range [][]corev1.Container{spec.InitContainers, spec.Containers} {
			for j := range containers {
				containerParts(&containers[j], add)
			}
		}
	}
	return all
}

type adder func(container, what, name, value string)

func podParts(pod *corev1.PodTemplateSpec, add adder) {
	for _, entry := range sortedMap(pod.Labels) {
		add("", "label", entry.key, entry.value)
	}
	for _, entry := range sortedMap(pod.Annotations) {
		add("", "annotation", entry.key, entry.value)
	}
	for _, entry := range sortedMap(pod.Spec.NodeSelector) {
		add("", "nodeSelector", entry.key, entry.value)
	}
	for _, t := range pod.Spec.Tolerations {
		add("", "toleration", fmt.Sprintf("%s:%s", t.Key, t.Effect), inJSON(t))
	}
	for _, v := range pod.Spec.Volumes {
		add("", "volume", v.Name, inJSON(v.VolumeSource))
	}
	for _, single := range []struct{ what, value string }{
		{"schedulerName", pod.Spec.SchedulerName}, {"priorityClassName", pod.Spec.PriorityClassName},
		{"serviceAccountName", pod.Spec.ServiceAccountName}, {"runtimeClassName", ptr.Deref(pod.Spec.RuntimeClassName, "")},
	} {
		if single.value != "" {
			add("", single.what, "", single.value)
		}
	}
	if pod.Spec.Affinity != nil {
		add("", "affinity", "", inJSON(pod.Spec.Affinity))
	}
}

func containerParts(c *corev1.Container, add adder) {
	add(c.Name, "image", "", c.Image)
	for i, word := range c.Command {
		add(c.Name, "command", fmt.Sprint(i), word)
	}
	for i, word := range c.Args {
		add(c.Name, "arg", fmt.Sprint(i), word)
	}
	for _, e := range c.Env {
		value := e.Value
		if e.ValueFrom != nil {
			value = inJSON(e.ValueFrom) // where it comes from; never what is there
		}
		add(c.Name, "env", e.Name, value)
	}
	for i, from := range c.EnvFrom {
		add(c.Name, "envFrom", fmt.Sprint(i), inJSON(from))
	}
	for _, p := range c.Ports {
		add(c.Name, "port", fmt.Sprintf("%d/%s", p.ContainerPort, cmp.Or(p.Protocol, corev1.ProtocolTCP)), p.Name)
	}
	for _, m := range c.VolumeMounts {
		value := m.Name
		if m.ReadOnly {
			value += " (read-only)"
		}
		add(c.Name, "mount", m.MountPath, value)
	}
	for _, list := range []struct {
		what string
		of   corev1.ResourceList
	}{{"request", c.Resources.Requests}, {"limit", c.Resources.Limits}} {
		for _, entry := range sortedMap(list.of) {
			add(c.Name, list.what, string(entry.key), entry.value.String())
		}
	}
}

type entry[K cmp.Ordered, V any] struct {
	key   K
	value V
}

func sortedMap[K cmp.Ordered, V any](m map[K]V) []entry[K, V] {
	var all []entry[K, V]
	for k, v := range m {
		all = append(all, entry[K, V]{k, v})
	}
	slices.SortFunc(all, func(a, b entry[K, V]) int { return cmp.Compare(a.key, b.key) })
	return all
}

// inJSON writes a part of an object in one line. What the API server has stored can be
// written.
func inJSON(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		return fmt.Sprintf("(%v)", err)
	}
	return string(text)
}
