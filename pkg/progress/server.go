package progress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime/debug"
	"time"

	authenticationclient "k8s.io/client-go/kubernetes/typed/authentication/v1"
	"k8s.io/client-go/metadata"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"
	jobsetlisters "sigs.k8s.io/jobset/client-go/listers/jobset/v1alpha2"

	trainerclient "github.com/trainjob/controller/generated/clientset/versioned/typed/trainer/v1alpha1"
	trainerinformers "github.com/trainjob/controller/generated/informers/externalversions/trainer/v1alpha1"
	trainerlisters "github.com/trainjob/controller/generated/listers/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/queue"
	"github.com/trainjob/controller/pkg/trainjob"
)

const (
	// DefaultInterval is the least time between two writes of one job's progress.
	DefaultInterval = 10 * time.Second

	// One job may send jobRate reports a second, and jobBurst at once; a namespace
	// likewise. Two thousand jobs of eight ranks that report every five seconds send
	// 3,200 a second, and may all be in one namespace.
	jobRate, jobBurst             = 20, 100
	namespaceRate, namespaceBurst = 4000, 20_000
	// maxLimited is how many jobs, or namespaces, are remembered for their limits.
	maxLimited = 20_000
)

// Config is what a Server works with.
type Config struct {
	TokenReviews authenticationclient.TokenReviewInterface
	// Pods are read one at a time, and only their metadata.
	Pods    metadata.Interface
	JobSets jobsetlisters.JobSetLister
	Jobs    trainerinformers.TrainJobInformer
	Client  trainerclient.TrainJobsGetter
	Clock   clock.WithTicker
	// Metrics are those of the queue, Reports those of what is asked; either may be nil.
	Metrics *metrics.Metrics
	Reports *metrics.Reports
	// Interval is the least time between two writes of one job's progress; 0 is DefaultInterval.
	Interval time.Duration
}

// Server answers reports, and writes them with the workers of Run.
type Server struct {
	jobs         trainerlisters.TrainJobLister
	tokens       *authenticator
	writer       *writer
	clock        clock.PassiveClock
	perJob       *buckets
	perNamespace *buckets // by namespace
	reports      *metrics.Reports
	mux          *http.ServeMux
}

// New returns a server that takes reports and writes none before Run.
func New(cfg Config) (*Server, error) {
	if cfg.Interval < 0 {
		return nil, fmt.Errorf("the interval between two writes of progress is %v: must not be negative", cfg.Interval)
	}
	if cfg.Interval == 0 {
		cfg.Interval = DefaultInterval
	}
	w, err := newWriter(cfg)
	if err != nil {
		return nil, err
	}
	s := &Server{
		jobs: cfg.Jobs.Lister(), tokens: newAuthenticator(cfg), writer: w, clock: cfg.Clock,
		perJob: newBuckets(jobRate, jobBurst, maxLimited), perNamespace: newBuckets(namespaceRate, namespaceBurst, maxLimited),
		reports: cmp.Or(cfg.Reports, metrics.NewReports()), mux: http.NewServeMux(),
	}
	s.mux.HandleFunc(trainjob.ProgressPath("{namespace}", "{name}"), s.report)
	s.mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { refuse(w, errUnknownPath) })
	return s, nil
}

// Run writes what is reported until ctx ends, and then what still waits. Requests are to
// have ended by then: what is taken later is not written.
func (s *Server) Run(ctx context.Context, workers int) { s.writer.run(ctx, workers) }

// Queues are those that tell whether the workers are well.
func (s *Server) Queues() []*queue.Queue { return []*queue.Queue{s.writer.queue} }

// ServeHTTP answers one request. A panic costs this one answer and not the process.
func (s *Server) ServeHTTP(to http.ResponseWriter, r *http.Request) {
	w, begin := &coded{ResponseWriter: to, code: http.StatusOK}, s.clock.Now()
	defer func() { s.reports.Answered(w.code, s.clock.Since(begin)) }()
	defer func() {
		if cause := recover(); cause != nil {
			klog.FromContext(r.Context()).Error(nil, "A report of progress has panicked", "panic", fmt.Sprint(cause), "path", r.URL.Path, "stack", string(debug.Stack()))
			refuse(w, errPanicked)
		}
	}()
	s.mux.ServeHTTP(w, r)
}

// coded remembers the status code of an answer.
type coded struct {
	http.ResponseWriter
	code int
}

func (c *coded) WriteHeader(code int) {
	c.code = code
	c.ResponseWriter.WriteHeader(code)
}

// report takes the report of one job.
func (s *Server) report(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		refuse(w, errMethod(r.Method))
		return
	}
	namespace, name := r.PathValue("namespace"), r.PathValue("name")
	request, err := s.take(w, r, namespace, name)
	if err != nil {
		logRefusal(r.Context(), namespace, name, err)
		refuse(w, err)
		return
	}
	answer(w, http.StatusOK, request)
}

// take goes through everything that can be wrong, cheapest for everybody else first.
func (s *Server) take(w http.ResponseWriter, r *http.Request, namespace, name string) (*UpdateRequest, error) {
	uid, err := s.tokens.jobOf(r, namespace, name)
	if err != nil {
		return nil, err
	}
	if err := s.limit(string(uid), namespace); err != nil {
		return nil, err
	}
	job, err := s.jobs.TrainJobs(namespace).Get(name)
	if err != nil {
		return nil, errNoJob(name)
	}
	if job.UID != uid {
		return nil, errForbidden(name, errors.New("the token is that of a pod of an earlier TrainJob of this name"))
	}
	request, err := read(w, r)
	if err != nil || request.TrainerStatus == nil {
		return request, err
	}
	if err := check(name, request.TrainerStatus); err != nil {
		return nil, err
	}
	keep(request.TrainerStatus)
	return request, s.writer.offer(job, request.TrainerStatus)
}

// limit counts a report towards what its job and its namespace may send.
func (s *Server) limit(job, namespace string) error {
	now := s.clock.Now()
	if wait := s.perJob.take(job, now); wait > 0 {
		return errTooMany("this TrainJob reports its progress too often: let one rank report, or all of them less often", wait)
	}
	if wait := s.perNamespace.take(namespace, now); wait > 0 {
		return errTooMany("the TrainJobs of this namespace report their progress too often: let them report less often", wait)
	}
	return nil
}

func logRefusal(ctx context.Context, namespace, name string, err error) {
	logger := klog.FromContext(ctx).V(2)
	logger.Info("Refused a report of progress", "trainJob", klog.KRef(namespace, name), "err", err)
}
