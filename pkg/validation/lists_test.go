package validation

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

// listAppenders holds functions for building runtimes with long lists. Each function appends one
// item, which may be invalid.
var listAppenders = map[string]func(spec *trainer.TrainingRuntimeSpec, i int){
	"tolerations": func(spec *trainer.TrainingRuntimeSpec, i int) {
		pod := getPodSpec(spec, "node")
		pod.Tolerations = append(pod.Tolerations, corev1.Toleration{Key: fmt.Sprint("k", i), Operator: corev1.TolerationOpExists})
	},
	"mounts of unknown volumes": func(spec *trainer.TrainingRuntimeSpec, i int) {
		node := &getPodSpec(spec, "node").Containers[0]
		node.VolumeMounts = append(node.VolumeMounts, corev1.VolumeMount{Name: fmt.Sprint("v", i), MountPath: fmt.Sprint("/", i)})
	},
	"duplicate mount paths": func(spec *trainer.TrainingRuntimeSpec, i int) {
		node := &getPodSpec(spec, "node").Containers[0]
		node.VolumeMounts = append(node.VolumeMounts, corev1.VolumeMount{Name: fmt.Sprint("v", i), MountPath: "/"})
	},
	"mounted volumes": func(spec *trainer.TrainingRuntimeSpec, i int) {
		pod := getPodSpec(spec, "node")
		withVolume(fmt.Sprint("v", i))(spec)
		pod.Containers[0].VolumeMounts = append(pod.Containers[0].VolumeMounts, corev1.VolumeMount{Name: fmt.Sprint("v", i), MountPath: fmt.Sprint("/", i)})
	},
	"unmounted claims": func(spec *trainer.TrainingRuntimeSpec, i int) { appendClaim(spec, i) },
	"containers without an image": func(spec *trainer.TrainingRuntimeSpec, i int) {
		pod := getPodSpec(spec, "node")
		pod.Containers = append(pod.Containers, corev1.Container{Name: fmt.Sprint("c", i)})
	},
	"unknown dependencies": func(spec *trainer.TrainingRuntimeSpec, i int) {
		rjob := builders.ReplicatedJob(fmt.Sprint("r", i), "", "c")
		rjob.DependsOn = []jobset.DependsOn{{Name: "missing", Status: jobset.DependencyReady}}
		spec.Template.Spec.ReplicatedJobs = append(spec.Template.Spec.ReplicatedJobs, rjob)
	},
	"env": func(spec *trainer.TrainingRuntimeSpec, i int) {
		node := &getPodSpec(spec, "node").Containers[0]
		node.Env = append(node.Env, corev1.EnvVar{Name: fmt.Sprint("V", i)})
	},
}

func appendClaim(spec *trainer.TrainingRuntimeSpec, i int) {
	if i == 0 {
		withDataClaim(spec)
	}
	templates := &spec.Template.Spec.VolumeClaimPolicies[0].Templates
	*templates = append(*templates, (*templates)[0])
}

func makeLargeRuntimeSpec(n int, add func(*trainer.TrainingRuntimeSpec, int)) trainer.TrainingRuntimeSpec {
	spec := builders.TorchSpec()
	for i := range n {
		add(&spec, i)
	}
	return spec
}

func TestResponseSizeLimit(t *testing.T) {
	for name, add := range listAppenders {
		t.Run(name, func(t *testing.T) {
			spec := makeLargeRuntimeSpec(1300, add)
			for what, review := range map[string]Review{
				"runtime":  reviewRuntime("torch", spec),
				"TrainJob": ValidateCreate(makeTrainJob(`spec: {trainer: {numNodes: 1}}`), makeRuntime(spec)),
			} {
				if len(review.Errors) > maxErrors+1 || len(review.Warnings) > maxWarnings+1 {
					t.Errorf("%s: got %d errors and %d warnings, want them truncated", what, len(review.Errors), len(review.Warnings))
				}
				if size := len(strings.Join(messages(review), "")); size > 1<<14 {
					t.Errorf("%s: response size = %d bytes, want at most 16 KiB", what, size)
				}
			}
		})
	}
}

func TestOmittedErrorCount(t *testing.T) {
	spec := makeLargeRuntimeSpec(1300, listAppenders["containers without an image"])
	review := reviewRuntime("torch", spec)
	if len(review.Errors) != maxErrors+1 {
		t.Fatalf("got %d errors, want %d and a summary", len(review.Errors), maxErrors)
	}
	const want = "too many errors (1280 not shown)"
	if last := review.Errors[maxErrors].Error(); !strings.Contains(last, want) {
		t.Errorf("got %q, want it to contain %q", last, want)
	}
}

// BenchmarkValidateLongLists checks that validation scales linearly with list size.
func BenchmarkValidateLongLists(b *testing.B) {
	for name, add := range listAppenders {
		for _, size := range []int{100, 1000, 10000} {
			b.Run(fmt.Sprintf("%s/%d", name, size), func(b *testing.B) {
				spec := makeLargeRuntimeSpec(size, add)
				runtime, job := makeRuntime(spec), makeTrainJob(`spec: {trainer: {numNodes: 1}}`)
				for b.Loop() {
					ValidateCreate(job, runtime)
				}
			})
		}
	}
}
