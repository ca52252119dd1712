package page

import (
	"cmp"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/access"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
)

const (
	// mostRows of pods are drawn and mostPods listed: those that have failed, before others.
	mostRows = 40
	mostPods = 200
)

// jobView is what the page of a job shows.
type jobView struct {
	*history.Life
	Status   *inspect.Status
	Timeline *inspect.Timeline
	Picture  template.HTML
	Charts   []chart
	Pods     []inspect.Pod
	MorePods int
	// Spec is the TrainJob as it was submitted, and Built what became of it; Unbuilt says why
	// that is unknown.
	Spec, Built, Unbuilt string
}

func (s *Server) jobPage(w http.ResponseWriter, r *http.Request, user *access.User) error {
	life, err := s.life(r.Context(), user, types.UID(r.PathValue("uid")))
	if err != nil {
		return err
	}
	v, err := viewOf(life, s.Clock.Now())
	if err == nil {
		s.show(w, http.StatusOK, "job.html", &view{Title: life.Name, Data: v})
	}
	return err
}

// latestPage leads to the youngest job of a name: a link that people can write by hand.
func (s *Server) latestPage(w http.ResponseWriter, r *http.Request, user *access.User) error {
	latest, err := s.latest(r, user)
	if err == nil {
		http.Redirect(w, r, "/jobs/"+url.PathEscape(string(latest.UID)), http.StatusFound)
	}
	return err
}

func viewOf(life *history.Life, now time.Time) (*jobView, error) {
	if !life.Gone.IsZero() {
		now = life.Gone
	}
	o := &inspect.Objects{Job: life.Job, JobSet: life.JobSet, Jobs: life.Jobs, Pods: life.Pods, Events: life.Events}
	v := &jobView{Life: life, Status: inspect.StatusOf(o, trainjob.FromCreation, now), Charts: charts(life.Curve)}
	failedFirst := slices.Clone(life.Pods)
	slices.SortStableFunc(failedFirst, func(a, b corev1.Pod) int { return cmp.Compare(succeeded(&a), succeeded(&b)) })
	o.Pods = failedFirst[:min(len(failedFirst), mostRows)]
	v.Timeline = inspect.TimelineOf(o, now)
	v.Picture = template.HTML(v.Timeline.SVG()) // it escapes what it is given
	shown := failedFirst[:min(len(failedFirst), mostPods)]
	v.Pods, v.MorePods = inspect.AllPods(shown), len(failedFirst)-len(shown)
	var err error
	if v.Spec, err = specOf(life); err != nil {
		return nil, err
	}
	if v.Built, err = built(life); err != nil {
		v.Unbuilt = err.Error()
	}
	return v, nil
}

func succeeded(pod *corev1.Pod) int {
	if pod.Status.Phase == corev1.PodFailed {
		return 0
	}
	return 1
}

// specOf is the TrainJob as YAML, without its status, which the page tells.
func specOf(life *history.Life) (string, error) {
	job := life.Job.DeepCopy()
	labels, annotations := job.Labels, job.Annotations
	text, err := yaml.Marshal(struct {
		Labels      map[string]string `json:"labels,omitempty"`
		Annotations map[string]string `json:"annotations,omitempty"`
		Spec        any               `json:"spec"`
	}{labels, annotations, job.Spec})
	return string(text), err
}

// built is the JobSet that the job and the snapshot make, as YAML.
func built(life *history.Life) (string, error) {
	if life.Snapshot == "" {
		return "", errNoSnapshot
	}
	if !trainjob.OwnRuntimeKind(trainjob.RuntimeKind(life.Job)) {
		return "", errForeignRuntime
	}
	runtime, err := runtimesnapshot.Decode(&corev1.ConfigMap{Data: map[string]string{runtimesnapshot.DataKey: life.Snapshot}})
	if err != nil {
		return "", err
	}
	objects, err := render.Render(life.Job, render.FromSnapshot(runtime))
	if err != nil {
		return "", err
	}
	text, err := yaml.Marshal(objects.JobSet.Spec)
	return string(text), err
}

var (
	errNoSnapshot     = &wrong{message: "No snapshot of the runtime was seen: the job has never got as far, or the archive was away."}
	errForeignRuntime = &wrong{message: "The job's runtime is of a kind that has a builder of its own."}
)
