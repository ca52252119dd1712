package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
)

// verifyChildren checks that every TrainJob in a namespace owns a correct JobSet and, if snapshots is true, a
// correct runtime snapshot, and that no other JobSets exist. It reads from the API server, not from a cache.
func (env *environment) verifyChildren(ctx context.Context, namespace string, jobs []*trainer.TrainJob, snapshots bool) error {
	live, err := env.trainer.TrainerV1alpha1().TrainJobs(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	if len(live.Items) != len(jobs) {
		return fmt.Errorf("got %d TrainJobs, want %d", len(live.Items), len(jobs))
	}
	jobSets, err := env.jobSet.JobsetV1alpha2().JobSets(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	configs, err := env.core.CoreV1().ConfigMaps(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	byName := map[string]*jobset.JobSet{}
	for i := range jobSets.Items {
		byName[jobSets.Items[i].Name] = &jobSets.Items[i]
	}
	snapshotOf := map[string]*corev1.ConfigMap{}
	for i := range configs.Items {
		snapshotOf[configs.Items[i].Name] = &configs.Items[i]
	}
	var errs []error
	for i := range live.Items {
		job := &live.Items[i]
		errs = append(errs, verifyJobSet(job, byName[job.Name]))
		if snapshots {
			errs = append(errs, verifySnapshot(job, snapshotOf[runtimesnapshot.Name(job.Name)]))
		}
		delete(byName, job.Name)
	}
	if len(byName) > 0 {
		errs = append(errs, fmt.Errorf("JobSets without a TrainJob: %v", slices.Sorted(maps.Keys(byName))))
	}
	return errors.Join(append(errs, env.observer.violations())...)
}

// verifyJobSet returns an error if js is not the expected JobSet of job.
func verifyJobSet(job *trainer.TrainJob, js *jobset.JobSet) error {
	if js == nil {
		return fmt.Errorf("TrainJob %s has no JobSet", job.Name)
	}
	if !metav1.IsControlledBy(js, job) {
		return fmt.Errorf("JobSet %s is not owned by its TrainJob", js.Name)
	}
	i := slices.IndexFunc(js.Spec.ReplicatedJobs, func(r jobset.ReplicatedJob) bool { return r.Name == "node" })
	if i < 0 {
		return fmt.Errorf("JobSet %s has no replicated job %q", js.Name, "node")
	}
	spec := js.Spec.ReplicatedJobs[i].Template.Spec
	if ptr.Deref(spec.Parallelism, 0) != jobNodes || ptr.Deref(spec.Completions, 0) != jobNodes {
		return fmt.Errorf("JobSet %s must have parallelism and completions of %d", js.Name, jobNodes)
	}
	node := spec.Template.Spec.Containers[0]
	if node.Image != jobImage || !slices.Equal(node.Args, job.Spec.Trainer.Args) {
		return fmt.Errorf("JobSet %s has unexpected image %s or args %v", js.Name, node.Image, node.Args)
	}
	for name, value := range map[string]string{
		"PET_NNODES": strconv.Itoa(jobNodes), "LEARNING_RATE": "0.0003", "NCCL_DEBUG": "WARN",
	} {
		if !slices.Contains(node.Env, corev1.EnvVar{Name: name, Value: value}) {
			return fmt.Errorf("JobSet %s is missing environment variable %s=%s", js.Name, name, value)
		}
	}
	return nil
}

// verifySnapshot returns an error if cm is not the expected runtime snapshot of job.
func verifySnapshot(job *trainer.TrainJob, cm *corev1.ConfigMap) error {
	if cm == nil {
		return fmt.Errorf("TrainJob %s has no snapshot", job.Name)
	}
	if !metav1.IsControlledBy(cm, job) {
		return fmt.Errorf("ConfigMap %s is not owned by its TrainJob", cm.Name)
	}
	snapshot, err := runtimesnapshot.Decode(cm)
	if err == nil && snapshot.Metadata.Name != job.Spec.RuntimeRef.Name {
		err = fmt.Errorf("ConfigMap %s contains unexpected runtime %s", cm.Name, snapshot.Metadata.Name)
	}
	return err
}
