package history

import (
	"context"
	"errors"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

var (
	// ErrNotFound is what a store answers about a job that it does not know.
	ErrNotFound = errors.New("the archive has no such job")
	// ErrCursor is what it says to a cursor that no page has ended with.
	ErrCursor = errors.New("the cursor is none that a page has given: begin with the first page")
)

// End says how a job has left the cluster.
type End string

// The ways to leave.
const (
	// EndNone: the job is still there.
	EndNone End = ""
	// EndTTL: its time to live had passed.
	EndTTL End = "TTL"
	// EndDeleted: somebody has deleted it.
	EndDeleted End = "Deleted"
	// EndUnseen: it went while nobody was watching. What is kept is what was last seen.
	EndUnseen End = "Unseen"
)

// Summary is what a list shows of a job.
type Summary struct {
	UID       types.UID `json:"uid"`
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`

	Runtime string                `json:"runtime"` // its name
	State   trainer.TrainJobState `json:"state"`
	Reason  string                `json:"reason,omitempty"`

	Nodes    int32  `json:"nodes,omitempty"`
	Restarts int32  `json:"restarts,omitempty"`
	Progress *int32 `json:"progress,omitempty"` // in percent

	Created  time.Time `json:"created"`
	Started  time.Time `json:"started,omitzero"`
	Finished time.Time `json:"finished,omitzero"`

	// Gone is when the job left the cluster, and End how.
	Gone time.Time `json:"gone,omitzero"`
	End  End       `json:"end,omitempty"`
}

// Transition is a state that a job came into.
type Transition struct {
	Time    time.Time             `json:"time"`
	State   trainer.TrainJobState `json:"state"`
	Reason  string                `json:"reason,omitempty"`
	Message string                `json:"message,omitempty"`
}

// Point is progress that was reported at a time.
type Point struct {
	Time       time.Time         `json:"time"`
	Percentage *int32            `json:"percentage,omitempty"`
	Metrics    map[string]string `json:"metrics,omitempty"`
}

// Log is the end of what a container wrote before it failed.
type Log struct {
	Pod       string `json:"pod"`
	Container string `json:"container"`
	Text      string `json:"text"`
}

// Deletion is a request to delete a job, as the API server's audit log has it.
type Deletion struct {
	Time time.Time `json:"time"`
	User string    `json:"user"`
}

// Life is all that is kept of a job. Objects are cut down to what tells its story, and carry
// no secrets: see package collect. Of each kind at most Most are kept.
type Life struct {
	Summary
	Job *trainer.TrainJob `json:"job"`
	// Snapshot of the runtime that the job was built from, as YAML, and its digest.
	Snapshot    string         `json:"snapshot,omitempty"`
	Digest      string         `json:"digest,omitempty"`
	Transitions []Transition   `json:"transitions,omitempty"`
	JobSet      *jobset.JobSet `json:"jobSet,omitempty"`
	Jobs        []batchv1.Job  `json:"jobs,omitempty"`
	Pods        []corev1.Pod   `json:"pods,omitempty"`
	Events      []corev1.Event `json:"events,omitempty"`
	Logs        []Log          `json:"logs,omitempty"`
	Curve       []Point        `json:"curve,omitempty"` // of its progress
	// Deletion is the first request that has deleted the job, if audit events are received.
	Deletion *Deletion `json:"deletion,omitempty"`
}

// Most things of one kind that are kept of a job: the youngest ones. MostPoints is the same
// of its progress, of which a selection is kept that shows the whole curve.
const (
	Most       = 2000
	MostPoints = 500
)

// Change is what has been learned of one job at a time. Fields that are nil or empty say
// nothing: what a store has of them stays. Objects carry their resourceVersion: an older one
// never replaces a younger one.
type Change struct {
	// UID of the job that everything else is about. What is about a job that the store does
	// not know, and does not learn of by Job, is dropped.
	UID types.UID
	// Job as it was seen, and Summary, which is read out of it.
	Job     *trainer.TrainJob
	Summary Summary

	// Snapshot is kept once for all jobs of its digest.
	Snapshot string
	Digest   string

	Transitions []Transition
	JobSet      *jobset.JobSet
	Jobs        []batchv1.Job
	Pods        []corev1.Pod
	Events      []corev1.Event
	Logs        []Log
	Curve       []Point
	Deletion    *Deletion
}

// Query chooses jobs of a list, the youngest first.
type Query struct {
	// Namespaces that may be looked at; nil is all. An empty list is none.
	Namespaces []string
	// State and Runtime must be equal, where given.
	State   trainer.TrainJobState
	Runtime string
	// Text must be at the beginning of the job's name, or of a word in it.
	Text string
	// After and Before bound the time of creation, where given: After <= created < Before.
	After, Before time.Time
	// Limit is the most jobs to return, 0 for a usual number; Cursor is where the page
	// before has ended.
	Limit  int
	Cursor string
}

// Page is one page of a list.
type Page struct {
	Jobs []Summary `json:"jobs"`
	// Next is the Cursor of the next page, empty on the last.
	Next string `json:"next,omitempty"`
}

// Reader is what looks into an archive.
type Reader interface {
	// List returns the jobs that a query chooses. A page costs the same however many jobs
	// there are before it or after it.
	List(ctx context.Context, q Query) (Page, error)
	// Summary returns one job's row, and Life all that is kept of it, or ErrNotFound.
	Summary(ctx context.Context, uid types.UID) (Summary, error)
	Life(ctx context.Context, uid types.UID) (*Life, error)
	// Latest returns the youngest job of a name, or ErrNotFound.
	Latest(ctx context.Context, namespace, name string) (Summary, error)
	// Namespaces and Runtimes are those that any job has, in order: what a filter offers.
	Namespaces(ctx context.Context) ([]string, error)
	Runtimes(ctx context.Context) ([]string, error)
}
