package jobset

import (
	"context"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/test/builders"
)

// reporting has a job with its snapshot, and a progress server with these authorities.
func reporting(t *testing.T, job *trainer.TrainJob, authorities *string) *fixture {
	t.Helper()
	f := newFixture(t, job)
	f.cached("configmaps", snapshotOf(t, job))
	f.controller.progress = &ProgressServer{URL: "https://progress.system.svc", Authorities: func() string { return *authorities }}
	return f
}

// trusted is what the pods of the job are told to trust; nil if nothing is.
func (f *fixture) trusted() map[string]string {
	f.t.Helper()
	list, err := f.core.CoreV1().ConfigMaps(builders.Namespace).List(f.t.Context(), metav1.ListOptions{})
	if err != nil {
		f.t.Fatal(err)
	}
	for i := range list.Items {
		if list.Items[i].Name == "a-tls-config" {
			return list.Items[i].Data
		}
	}
	return nil
}

func TestOnlyWithAProgressServerAreTheJobSetsOtherThanBefore(t *testing.T) {
	job, authorities := builders.TrainJob("a"), "PEM"
	without := newFixture(t, job)
	without.cached("configmaps", snapshotOf(t, job))
	with := reporting(t, job, &authorities)
	for _, f := range []*fixture{without, with} {
		if _, err := f.sync(); err != nil {
			t.Fatal(err)
		}
	}
	without.wantWrites("create jobsets", "patch trainjobs/status")
	with.wantWrites("create configmaps", "create jobsets", "patch trainjobs/status")
	objects, cause := without.controller.objectsOf(job, snapshotOf(t, job))
	if cause != nil {
		t.Fatal(cause)
	}
	if diff := cmp.Diff(objects.JobSet.Spec, without.jobSetNow().Spec); diff != "" {
		t.Errorf("without a server (-rendered +created):\n%s", diff)
	}
	objects.ReportProgress(job, "https://progress.system.svc")
	if diff := cmp.Diff(objects.JobSet.Spec, with.jobSetNow().Spec); diff != "" {
		t.Errorf("with a server (-rendered +created):\n%s", diff)
	}
	if diff := cmp.Diff(map[string]string{"ca.crt": "PEM"}, with.trusted()); diff != "" {
		t.Errorf("the pods trust (-want +got):\n%s", diff)
	}
}

func TestAJobDoesNotWaitForACertificateAndGetsItLater(t *testing.T) {
	job, authorities := builders.TrainJob("a"), ""
	f := reporting(t, job, &authorities)
	for _, now := range []string{"", "first", "second"} {
		authorities = now
		if _, err := f.sync(); err != nil {
			t.Fatal(err)
		}
		if got := f.trusted()["ca.crt"]; got != now {
			t.Errorf("the pods trust %q, want %q", got, now)
		}
		f.seesItsWrites()
		f.cached("jobsets", f.jobSetNow())
	}
	cm, err := f.core.CoreV1().ConfigMaps(builders.Namespace).Get(t.Context(), "a-tls-config", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	f.cached("configmaps", cm)
	before := len(f.writes())
	if _, err := f.sync(); err != nil || len(f.writes()) != before {
		t.Errorf("%v; writes without a change: %v", err, f.writes()[before:])
	}
}

// A flag that is set later is for later JobSets.
func TestAJobSetThatDoesNotReportGetsNoAuthorities(t *testing.T) {
	job, authorities := builders.TrainJob("a"), "PEM"
	f := reporting(t, job, &authorities)
	js := builders.JobSetOf(job, upToDate(job))
	f.cached("jobsets", js)
	f.live(js.DeepCopy())
	if _, err := f.sync(); err != nil {
		t.Fatal(err)
	}
	if got := f.trusted(); got != nil {
		t.Errorf("its pods trust %v", got)
	}
}

func TestAConfigMapOfSomebodyElseIsNamedAndNotTouched(t *testing.T) {
	job, authorities := builders.TrainJob("a"), "PEM"
	f := reporting(t, job, &authorities)
	foreign := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "a-tls-config", Namespace: builders.Namespace}, Data: map[string]string{"key": "value"}}
	if err := f.core.Tracker().Add(foreign); err != nil {
		t.Fatal(err)
	}
	if _, err := f.sync(); err != nil {
		t.Fatal(err)
	}
	reason, message := f.pending()
	if want := `ConfigMap "a-tls-config" exists and does not belong to this TrainJob: delete it, or give the job another name`; reason != trainer.ReasonJobSetConflict || message != want {
		t.Errorf("Pending for %s: %s", reason, message)
	}
	if diff := cmp.Diff(foreign.Data, f.trusted()); diff != "" {
		t.Errorf("the ConfigMap was changed (-want +got):\n%s", diff)
	}
}

func TestNewAuthoritiesWakeTheJobsThatReport(t *testing.T) {
	job := builders.TrainJob("a")
	f := newFixture(t, job)
	reports := builders.JobSetOf(job)
	metav1.SetMetaDataAnnotation(&reports.ObjectMeta, trainer.AnnotationProgress, "true")
	f.cached("jobsets", reports, builders.JobSetOf(builders.TrainJob("b")))
	changed := make(chan struct{})
	f.controller.progress = &ProgressServer{Changed: changed}
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan struct{})
	go func() { defer close(stopped); f.controller.watchCABundle(ctx) }()
	changed <- struct{}{}
	changed <- struct{}{} // taken when the first has been seen to
	stop()
	<-stopped
	if got := f.controller.queue.Len(); got != 1 {
		t.Errorf("%d jobs are woken, want the one that reports", got)
	}
	if name, ok := render.JobOfAuthorities("a-tls-config"); !ok || name != "a" {
		t.Errorf("the ConfigMap belongs to %q", name)
	}
	f.controller.enqueueJobOfConfigMap(cache.DeletedFinalStateUnknown{Key: builders.Namespace + "/c-tls-config"})
	if got := f.controller.queue.Len(); got != 2 {
		t.Errorf("%d jobs are woken, want that of a ConfigMap that was deleted too", got)
	}
}
