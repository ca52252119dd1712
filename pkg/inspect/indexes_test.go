package inspect

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/util/builders"
)

// renderObjects returns a TrainJob with the pods that JobSet would create for it.
func renderObjects(t *testing.T, nodes int32, spec trainer.TrainingRuntimeSpec) *Objects {
	t.Helper()
	o := &Objects{TrainJob: builders.TrainJob("a", builders.Trainer(trainer.Trainer{NumNodes: &nodes}))}
	objects, err := render.Render(o.TrainJob, render.Runtime{Spec: spec})
	if err != nil {
		t.Fatal(err)
	}
	for _, rjob := range objects.JobSet.Spec.ReplicatedJobs {
		for replica := range int(rjob.Replicas) {
			for index := range int(ptr.Deref(rjob.Template.Spec.Parallelism, 1)) {
				template := rjob.Template.Spec.Template.DeepCopy()
				pod := corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
				pod.Name = fmt.Sprintf("a-%s-%d-%d", rjob.Name, replica, index)
				pod.Labels = map[string]string{jobset.ReplicatedJobNameKey: rjob.Name, jobset.JobIndexKey: strconv.Itoa(replica)}
				metav1.SetMetaDataAnnotation(&pod.ObjectMeta, batchv1.JobCompletionIndexAnnotation, strconv.Itoa(index))
				o.Pods = append(o.Pods, pod)
			}
		}
	}
	return o
}

func getPodLabels(o *Objects) []string {
	var labels []string
	for _, pod := range LatestPods(o.Pods) {
		labels = append(labels, GetIndexes(o).Label(pod))
	}
	return labels
}

func TestIndexes(t *testing.T) {
	rjob := func(name, step string, replicas, pods int32) jobset.ReplicatedJob {
		rjob := builders.ReplicatedJob(name, step, "node")
		rjob.Replicas, rjob.Template.Spec.Parallelism = replicas, &pods
		return rjob
	}
	plain := func(rjobs ...jobset.ReplicatedJob) (spec trainer.TrainingRuntimeSpec) {
		spec.Template.Spec.ReplicatedJobs = rjobs
		return spec
	}
	mpi := func(launcherIsNode bool, workerReplicas int32) trainer.TrainingRuntimeSpec {
		spec := builders.MPISpec()
		spec.MLPolicy.MPI.RunLauncherAsNode, spec.Template.Spec.ReplicatedJobs[1].Replicas = &launcherIsNode, workerReplicas
		return spec
	}
	upstream := renderObjects(t, 3, mpi(true, 1))
	upstream.Runtime = &runtimesnapshot.Runtime{Spec: mpi(true, 1)}
	for _, pod := range upstream.Pods {
		delete(pod.Annotations, trainer.AnnotationFirstIndex)
	}
	edited := renderObjects(t, 2, mpi(false, 1))
	edited.Runtime = upstream.Runtime
	incomplete := renderObjects(t, 6, plain(rjob("node", trainer.StepTrainer, 2, 1)))
	incomplete.Pods = incomplete.Pods[3:4]

	for name, tc := range map[string]struct {
		objects *Objects
		want    []string
	}{
		"initializers have no index": {
			objects: renderObjects(t, 2, plain(rjob("data", trainer.StepDatasetInitializer, 1, 2), rjob("node", trainer.StepTrainer, 1, 1))),
			want:    []string{"data", "a-data-0-1", "pod 0", "pod 1"},
		},
		"several replicas": {
			objects: renderObjects(t, 6, plain(rjob("slice", trainer.StepTrainer, 3, 1))),
			want:    []string{"pod 0", "pod 1", "pod 2", "pod 3", "pod 4", "pod 5"},
		},
		"no trainer replicated job": {
			objects: renderObjects(t, 1, plain(rjob("node", "", 2, 2))),
			want:    []string{"pod 0", "pod 1", "pod 2", "pod 3"},
		},
		"indexes with missing pods":   {objects: incomplete, want: []string{"pod 3"}},
		"MPI":                         {objects: renderObjects(t, 2, mpi(false, 1)), want: []string{"launcher", "pod 0", "pod 1"}},
		"MPI with runLauncherAsNode":  {objects: renderObjects(t, 3, mpi(true, 1)), want: []string{"pod 0", "pod 1", "pod 2"}},
		"MPI with worker replicas":    {objects: renderObjects(t, 3, mpi(true, 2)), want: []string{"pod 0", "pod 1", "pod 2"}},
		"MPI without workers":         {objects: renderObjects(t, 1, mpi(true, 1)), want: []string{"pod 0"}},
		"MPI after a runtime edit":    {objects: edited, want: []string{"launcher", "pod 0", "pod 1"}},
		"MPI run by Kubeflow Trainer": {objects: upstream, want: []string{"pod 0", "pod 1", "pod 2"}},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, getPodLabels(tc.objects)); diff != "" {
				t.Errorf("unexpected indexes (-want +got):\n%s", diff)
			}
		})
	}
}
