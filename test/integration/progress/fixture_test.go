package progress

import (
	"context"
	"fmt"
	"net/http/httptest"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/metadata"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	jobsetinformers "sigs.k8s.io/jobset/client-go/informers/externalversions"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerinformers "github.com/trainjob/controller/generated/informers/externalversions"
	"github.com/trainjob/controller/pkg/controller/informers"
	"github.com/trainjob/controller/pkg/progress"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/harness"
)

// fixture holds a test namespace and a progress server.
type fixture struct {
	namespace string
	// podOwners keeps the pods from being garbage collected.
	podOwners []metav1.OwnerReference
	server    *httptest.Server
	jobs      trainerinformers.SharedInformerFactory
	jobSets   jobsetinformers.SharedInformerFactory
}

// newFixture starts a progress server.
func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{
		namespace: newNamespace(t),
		jobs:      trainerinformers.NewSharedInformerFactory(env.Trainer, 0),
		jobSets:   jobsetinformers.NewSharedInformerFactory(env.JobSet, 0),
	}
	f.podOwners = createPodOwner(t, f.namespace)
	pods, err := metadata.NewForConfig(env.Config)
	if err != nil {
		t.Fatal(err)
	}
	jobSets := f.jobSets.Jobset().V1alpha2().JobSets()
	// Trim JobSets as the controller's informer does.
	if err := jobSets.Informer().SetTransform(informers.Trim); err != nil {
		t.Fatal(err)
	}
	cachedPods := coreinformers.NewPodInformer(env.Core, f.namespace, 0, nil)
	server, err := progress.New(progress.Config{
		TokenReviews: env.Core.AuthenticationV1().TokenReviews(), Pods: pods, JobSets: jobSets.Lister(),
		TrainJobs: f.jobs.Trainer().V1alpha1().TrainJobs(), Client: env.Trainer.TrainerV1alpha1(), Clock: clock.RealClock{}, Interval: time.Second,
		CachedPods: cachedPods.GetStore(), HasSynced: jobSets.Informer().HasSynced,
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	go cachedPods.RunWithContext(ctx)
	f.jobs.Start(ctx.Done())
	f.jobSets.Start(ctx.Done())
	f.jobs.WaitForCacheSync(ctx.Done())
	f.jobSets.WaitForCacheSync(ctx.Done())
	go func() { defer close(stopped); server.Run(ctx, 2) }()
	f.server = httptest.NewTLSServer(server)
	t.Cleanup(func() {
		f.server.Close()
		stop()
		<-stopped
		f.jobs.Shutdown()
		f.jobSets.Shutdown()
	})
	return f
}

// createTrainJob creates a TrainJob, and waits until it and its JobSet are in the server's caches.
func (f *fixture) createTrainJob(t *testing.T, name string) (*trainer.TrainJob, *jobset.JobSet) {
	t.Helper()
	env.NewTrainJob(t, f.namespace, name)
	job := env.WaitForState(t, f.namespace, name, trainer.TrainJobPending, trainer.ReasonWaitingForPods, harness.Timeout)
	js := env.WaitForJobSet(t, job, false)
	harness.Eventually(t, harness.Timeout, func() string {
		seen, err := f.jobs.Trainer().V1alpha1().TrainJobs().Lister().TrainJobs(f.namespace).Get(name)
		if err != nil || seen.UID != job.UID {
			return fmt.Sprintf("TrainJob is not in the cache yet: %v", err)
		}
		built, err := f.jobSets.Jobset().V1alpha2().JobSets().Lister().JobSets(f.namespace).Get(name)
		if err != nil || built.UID != js.UID {
			return fmt.Sprintf("JobSet is not in the cache yet: %v", err)
		}
		return ""
	})
	return job, js
}

func podSpec() corev1.PodSpec {
	return corev1.PodSpec{
		ServiceAccountName: serviceAccountName, RestartPolicy: corev1.RestartPolicyNever,
		Containers: []corev1.Container{{Name: "node", Image: "example.com/train"}},
	}
}

// createPod creates a pod that belongs to the JobSet, or a standalone pod if js is nil.
func (f *fixture) createPod(t *testing.T, name string, js *jobset.JobSet) *corev1.Pod {
	t.Helper()
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: f.namespace, Name: name}, Spec: podSpec()}
	if js != nil {
		pod.Labels = map[string]string{jobset.JobSetNameKey: js.Name, jobset.JobSetUIDKey: string(js.UID)}
		pod.OwnerReferences = f.podOwners
	}
	pod, err := env.Core.CoreV1().Pods(f.namespace).Create(t.Context(), pod, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return pod
}

// createToken requests a service account token. It is bound to the pod unless pod is nil.
func (f *fixture) createToken(t *testing.T, pod *corev1.Pod, audience string) string {
	t.Helper()
	request := &authenticationv1.TokenRequest{
		Spec: authenticationv1.TokenRequestSpec{Audiences: []string{audience}, ExpirationSeconds: new(int64(3600))},
	}
	if pod != nil {
		request.Spec.BoundObjectRef = &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID}
	}
	response, err := env.Core.CoreV1().ServiceAccounts(f.namespace).CreateToken(t.Context(), serviceAccountName, request, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return response.Status.Token
}

// post sends a report and returns the status code and body of the response.
func (f *fixture) post(t *testing.T, job, token, body string) (int, string) {
	t.Helper()
	url := f.server.URL + trainjob.ProgressPath(f.namespace, job)
	return reporter{harness.Reporter{Client: f.server.Client(), URL: url, Token: token}}.post(t, body)
}

// waitForProgress waits until status.trainerStatus has the given percentage.
func (f *fixture) waitForProgress(t *testing.T, job string, percent int32) *trainer.TrainerStatus {
	t.Helper()
	var status *trainer.TrainerStatus
	harness.Eventually(t, harness.Timeout, func() string {
		status = env.TrainJob(t, f.namespace, job).Status.TrainerStatus
		if status == nil || ptr.Deref(status.ProgressPercentage, -1) != percent {
			return fmt.Sprintf("got trainerStatus %+v, want %d%%", status, percent)
		}
		return ""
	})
	return status
}
