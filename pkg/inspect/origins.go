package inspect

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
)

// Origin describes one setting of a TrainJob's pods and where its value comes from.
type Origin struct {
	ReplicatedJob string `json:"replicatedJob"`
	// Container is empty for pod-level settings.
	Container string `json:"container,omitempty"`
	// Type is the kind of setting, such as image, command, arg, env, port, mount or volume.
	Type string `json:"type"`
	// Name identifies the setting within its type, such as the name of an environment variable. It is empty
	// for types that have a single value.
	Name  string `json:"name,omitempty"`
	Value string `json:"value"`
	// Source is the configuration layer that last set the value, such as the runtime, a runtime patch or the TrainJob.
	Source string `json:"source"`
}

// Origins returns every setting of a TrainJob's pods with its source. It applies the configuration layers (the runtime, each
// runtime patch, the TrainJob, and so on) one at a time and records the last layer that changed each setting. It returns
// the error from render.Render if the TrainJob cannot be rendered with all layers applied.
func Origins(job *trainer.TrainJob, runtime render.Runtime) ([]Origin, error) {
	var all []Origin
	layers := buildLayers(job, runtime)
	for i, layer := range layers {
		objects, err := render.Render(layer.job, layer.runtime)
		if err != nil {
			if i == len(layers)-1 {
				return nil, err
			}
			continue // the changes of this layer are attributed to the next one
		}
		sources := map[Origin]string{} // keyed by the Origin without Source
		for _, setting := range all {
			source := setting.Source
			setting.Source = ""
			sources[setting] = source
		}
		all = settingsFromJobSet(objects.JobSet)
		for j, setting := range all {
			all[j].Source = cmp.Or(sources[setting], layer.name)
		}
	}
	slices.SortStableFunc(all, func(a, b Origin) int {
		return cmp.Or(cmp.Compare(a.ReplicatedJob, b.ReplicatedJob), cmp.Compare(a.Container, b.Container), cmp.Compare(a.Type, b.Type))
	})
	return all, nil
}

type layer struct {
	name    string
	job     *trainer.TrainJob
	runtime render.Runtime
}

// buildLayers returns a TrainJob's configuration layers in the order in which they are applied. Each layer includes the previous ones.
func buildLayers(job *trainer.TrainJob, runtime render.Runtime) []layer {
	baseJob := job.DeepCopy()
	baseJob.Spec.RuntimePatches, baseJob.Spec.Trainer, baseJob.Spec.Initializer = nil, nil, nil
	template := runtime
	template.Spec = *runtime.Spec.DeepCopy()
	template.Spec.PodGroupPolicy, template.Spec.Scheduling = nil, nil
	if policy := template.Spec.MLPolicy; policy != nil {
		template.Spec.MLPolicy = &trainer.MLPolicy{NumNodes: policy.NumNodes}
	}
	all := []layer{{"runtime " + runtime.Name, baseJob, template}}
	for i, patch := range job.Spec.RuntimePatches {
		patched := baseJob.DeepCopy()
		patched.Spec.RuntimePatches = job.Spec.RuntimePatches[:i+1]
		all = append(all, layer{"patch " + patch.Manager, patched, template})
	}
	all = append(all, layer{"TrainJob", job, template})
	if policy := runtime.Spec.MLPolicy; policy != nil {
		withFramework := template
		withFramework.Spec.MLPolicy = policy
		all = append(all, layer{"framework", job, withFramework})
	}
	if runtime.Spec.PodGroupPolicy != nil {
		all = append(all, layer{"podGroupPolicy", job, runtime})
	}
	return all
}

// settingsFromJobSet returns the pod settings in a JobSet, with Source unset.
func settingsFromJobSet(js *jobset.JobSet) []Origin {
	var all []Origin
	for i := range js.Spec.ReplicatedJobs {
		rj := &js.Spec.ReplicatedJobs[i]
		add := func(container, settingType, name, value string) {
			all = append(all, Origin{ReplicatedJob: rj.Name, Container: container, Type: settingType, Name: name, Value: value})
		}
		add("", "pods", "", fmt.Sprint(int64(max(rj.Replicas, 1))*int64(ptr.Deref(rj.Template.Spec.Parallelism, 1))))
		addPodSettings(&rj.Template.Spec.Template, add)
		spec := &rj.Template.Spec.Template.Spec
		for _, containers := range [][]corev1.Container{spec.InitContainers, spec.Containers} {
			for j := range containers {
				addContainerSettings(&containers[j], add)
			}
		}
	}
	return all
}

type addSettingFunc func(container, settingType, name, value string)

func addPodSettings(pod *corev1.PodTemplateSpec, add addSettingFunc) {
	for settingType, values := range map[string]map[string]string{
		"label": pod.Labels, "annotation": pod.Annotations, "nodeSelector": pod.Spec.NodeSelector,
	} {
		for _, key := range slices.Sorted(maps.Keys(values)) {
			add("", settingType, key, values[key])
		}
	}
	for _, t := range pod.Spec.Tolerations {
		add("", "toleration", fmt.Sprintf("%s:%s", t.Key, t.Effect), toJSON(t))
	}
	for _, v := range pod.Spec.Volumes {
		add("", "volume", v.Name, toJSON(v.VolumeSource))
	}
	for _, claim := range pod.Spec.ResourceClaims {
		add("", "resourceClaim", claim.Name, ptr.Deref(cmp.Or(claim.ResourceClaimTemplateName, claim.ResourceClaimName), ""))
	}
	for _, field := range []struct{ settingType, value string }{
		{"schedulerName", pod.Spec.SchedulerName}, {"priorityClassName", pod.Spec.PriorityClassName},
		{"serviceAccountName", pod.Spec.ServiceAccountName}, {"runtimeClassName", ptr.Deref(pod.Spec.RuntimeClassName, "")},
	} {
		if field.value != "" {
			add("", field.settingType, "", field.value)
		}
	}
	if pod.Spec.Affinity != nil {
		add("", "affinity", "", toJSON(pod.Spec.Affinity))
	}
}

func addContainerSettings(c *corev1.Container, add addSettingFunc) {
	add(c.Name, "image", "", c.Image)
	for i, arg := range c.Command {
		add(c.Name, "command", fmt.Sprint(i), arg)
	}
	for i, arg := range c.Args {
		add(c.Name, "arg", fmt.Sprint(i), arg)
	}
	for _, e := range c.Env {
		value := e.Value
		if e.ValueFrom != nil {
			value = toJSON(e.ValueFrom) // only the reference, never the referenced value
		}
		add(c.Name, "env", e.Name, value)
	}
	for i, from := range c.EnvFrom {
		add(c.Name, "envFrom", fmt.Sprint(i), toJSON(from))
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
	for _, claim := range c.Resources.Claims {
		add(c.Name, "claim", claim.Name, cmp.Or(claim.Request, "all requests"))
	}
	for settingType, list := range map[string]corev1.ResourceList{"request": c.Resources.Requests, "limit": c.Resources.Limits} {
		for _, name := range slices.Sorted(maps.Keys(list)) {
			add(c.Name, settingType, string(name), new(list[name]).String())
		}
	}
}

// toJSON formats a value as single-line JSON.
func toJSON(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		return fmt.Sprintf("(%v)", err)
	}
	return string(text)
}
