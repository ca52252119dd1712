package controller

import (
	"time"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/clock"
	jobsetclientset "sigs.k8s.io/jobset/client-go/clientset/versioned"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerclientset "github.com/trainjob/controller/generated/clientset/versioned"
	"github.com/trainjob/controller/pkg/controller/informers"
	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
)

// Config holds the dependencies that the controllers share. Each constructor takes the ones
// that its controller uses.
type Config struct {
	KubeClient    kubernetes.Interface
	TrainerClient trainerclientset.Interface
	JobSetClient  jobsetclientset.Interface
	DynamicClient dynamic.Interface
	// Informers holds the shared informers. Their caches must be synced before a controller starts.
	Informers     *informers.Informers
	SnapshotCache *runtimesnapshot.Cache
	Recorder      EventRecorder
	Clock         clock.WithTicker
	Metrics       *metrics.Metrics
	// Namespace is the watched namespace, or "" for all.
	Namespace string
	// DeadlineFrom specifies when the activeDeadlineSeconds of new TrainJobs starts counting.
	DeadlineFrom trainer.DeadlineFrom
	// SaveLogs specifies whether the logs of failed attempts are saved.
	SaveLogs bool
	// ValidateTrainJobs specifies whether new TrainJobs get an event with their validation errors and warnings.
	ValidateTrainJobs bool
	// PreflightImage is the image of a preflight container for which the runtime specifies none.
	PreflightImage string
	// DrainTimeout is how long in-flight syncs may continue during shutdown.
	DrainTimeout time.Duration
}
