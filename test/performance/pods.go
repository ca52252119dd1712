package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// podsPerJob is the number of training pods of each TrainJob in the pods scenario.
const podsPerJob = 8

// runPodsScenario measures a controller with many TrainJobs that have Jobs and pods. Half of them are running and half
// are unschedulable. The real JobSet controller, Job controller and scheduler process one running and one
// unschedulable TrainJob on a simulated node. The remaining TrainJobs are copies of these two.
func (b *bench) runPodsScenario(ctx context.Context) error {
	n := b.options.pods
	return b.forEachController(ctx, cluster.FullStack(), nil, func(ctx context.Context, env *environment, c command) error {
		namespace, err := env.newNamespace(ctx)
		if err != nil {
			return err
		}
		s, err := env.startController(ctx, c)
		if err != nil {
			return err
		}
		jobs := newTrainJobs(namespace, seededPrefix, 2)
		if err := errors.Join(env.createTemplateTrainJobs(ctx, s, jobs[0], jobs[1]), s.stop()); err != nil {
			return fmt.Errorf("failed to create the template TrainJobs: %w", err)
		}
		// Stop the other components so that they do not modify the pods or compete with the controller for CPU.
		for _, component := range []cluster.Component{cluster.Kwok, cluster.JobSet, cluster.Scheduler, cluster.ControllerManager} {
			if err := env.cluster.StopComponent(component); err != nil {
				return err
			}
		}
		if err := env.cluster.SetJobSetWebhooks(ctx, false); err != nil {
			return err
		}
		seeder, err := env.newSeeder(ctx, jobs)
		if err != nil {
			return err
		}
		b.logf("seeding %d TrainJobs with %d pods each", n, podsPerJob)
		if err := seeder.seedTrainJobs(ctx, n); err != nil {
			return err
		}
		stored, err := env.etcdRange(ctx, "/registry/pods/", rangeCountOnly)
		if err != nil {
			return err
		}
		recorder := b.results.recorder("pods", c.name, n)
		recorder.add("pods", "", float64(stored.Count))
		_, err = env.measureStartup(ctx, recorder, c, b.options.podsDuration)
		return err
	})
}

// createTemplateTrainJobs creates a running TrainJob that uses all GPUs and an unschedulable TrainJob, and waits
// until their statuses stop changing.
func (env *environment) createTemplateTrainJobs(ctx context.Context, s *process, running, unschedulable *trainer.TrainJob) error {
	runtime := newRuntime("bench-pods")
	runtime.Spec = harness.WithHeldPods(runtime.Spec)
	if _, err := env.trainer.TrainerV1alpha1().ClusterTrainingRuntimes().Create(ctx, runtime, metav1.CreateOptions{}); err != nil {
		return err
	}
	if err := env.createPodDependencies(ctx, running.Namespace, &runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec); err != nil {
		return err
	}
	auditLog, err := env.newAuditLog(ctx, s.user())
	if err != nil {
		return err
	}
	for _, job := range []*trainer.TrainJob{running, unschedulable} {
		job.Spec.RuntimeRef.Name = runtime.Name
		job.Spec.Trainer.NumNodes = new(int32(podsPerJob))
		if err := env.createTrainJob(ctx, job); err != nil {
			return err
		}
		var status trainer.TrainJobStatus
		err := wait.PollUntilContextTimeout(ctx, 100*time.Millisecond, stallTimeout, false, func(ctx context.Context) (bool, error) {
			live, err := env.trainer.TrainerV1alpha1().TrainJobs(job.Namespace).Get(ctx, job.Name, metav1.GetOptions{})
			if err != nil {
				return false, err
			}
			status = live.Status
			switch {
			case job == running:
				return !env.observer.get(job).running.IsZero(), nil
			case isPeer(s.name): // other controllers might not report pending reasons
				return !env.observer.get(job).active.IsZero(), nil
			}
			return strings.Contains(status.Message, "Insufficient nvidia.com/gpu"), nil
		})
		if err != nil {
			return fmt.Errorf("TrainJob %s is still %s with message %q: %w", job.Name, status.State, status.Message, err)
		}
	}
	return auditLog.waitForNoObjectWrites(ctx)
}

// createPodDependencies creates the PriorityClass and the PVC that the pods of newRuntime refer to, and a node with
// enough GPUs for exactly one TrainJob.
func (env *environment) createPodDependencies(ctx context.Context, namespace string, pod *corev1.PodSpec) error {
	_, errClass := env.core.SchedulingV1().PriorityClasses().Create(ctx, &schedulingv1.PriorityClass{
		ObjectMeta: metav1.ObjectMeta{Name: pod.PriorityClassName},
	}, metav1.CreateOptions{})

	modes := []corev1.PersistentVolumeAccessMode{corev1.ReadOnlyMany}
	size := corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Ti")}
	_, errVolume := env.core.CoreV1().PersistentVolumes().Create(ctx, &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: datasetClaim},
		Spec: corev1.PersistentVolumeSpec{
			AccessModes:            modes,
			Capacity:               size,
			PersistentVolumeSource: corev1.PersistentVolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/data"}},
		},
	}, metav1.CreateOptions{})

	errNode := env.cluster.AddNode(ctx, "gpu-node", pod.NodeSelector, corev1.ResourceList{
		corev1.ResourceCPU:    resource.MustParse("1k"),
		corev1.ResourceMemory: resource.MustParse("64Ti"),
		corev1.ResourcePods:   resource.MustParse("110"),
		"nvidia.com/gpu":      *resource.NewQuantity(podsPerJob*gpusPerNode, resource.DecimalSI),
	})

	_, errClaim := env.core.CoreV1().PersistentVolumeClaims(namespace).Create(ctx, &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Name: datasetClaim},
		Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: modes,
			Resources:   corev1.VolumeResourceRequirements{Requests: size},
		},
	}, metav1.CreateOptions{})
	return errors.Join(errClass, errVolume, errNode, errClaim)
}
