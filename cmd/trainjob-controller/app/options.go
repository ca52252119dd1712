package app

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/url"
	"os"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/pflag"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	cliflag "k8s.io/component-base/cli/flag"
	"k8s.io/component-base/cli/globalflag"
	configoptions "k8s.io/component-base/config/options"
	"k8s.io/component-base/logs"
	logsapi "k8s.io/component-base/logs/api/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller/leader"
	metricsserver "github.com/trainjob/controller/pkg/metrics/server"
	"github.com/trainjob/controller/pkg/progress"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/httpserver"
)

// deadlineFromValues maps the values of --active-deadline-from to their API values.
var deadlineFromValues = map[string]trainer.DeadlineFrom{
	"creation": trainer.DeadlineFromCreation,
	"resume":   trainer.DeadlineFromResume,
}

// These names must match the manifests in artifacts/. The RBAC rules refer to some of them in resourceNames.
const (
	defaultNamespace = "trainjob-system"
	webhookService   = name + "-webhook"
	webhookSecret    = name + "-webhook-cert"
	progressService  = name + "-progress"
)

// Options holds the values of the command-line flags. See Flags for their descriptions.
type Options struct {
	Kubeconfig   string
	Context      string
	KubeAPIQPS   float32
	KubeAPIBurst int32

	SnapshotSyncs        int32
	JobSetSyncs          int32
	LifecycleSyncs       int32
	WatchNamespace       string
	ExternalRuntimeKinds []string
	ActiveDeadlineFrom   string
	SaveLogs             bool
	PreflightImage       string

	BindAddress string
	Profiling   bool
	Metrics     metricsserver.Options

	Webhook        WebhookOptions
	Progress       ProgressOptions
	LeaderElection leader.Config
	Logs           *logsapi.LoggingConfiguration

	// Standalone is true if the controller runs with a kubeconfig, and not as part of an installation
	// whose Lease it has been told to use. It has no flag.
	Standalone bool
}

// WebhookOptions configures the admission webhooks and their certificate.
type WebhookOptions struct {
	Enabled       bool
	BindAddress   string
	CertDir       string
	ClientCAFile  string
	Namespace     string
	ExtraSANs     []string
	ShutdownDelay time.Duration
	// CertLifetime is the lifetime of the generated serving certificate. It has no flag.
	CertLifetime time.Duration
}

// ProgressOptions configures the progress server.
type ProgressOptions struct {
	Enabled     bool
	BindAddress string
	URL         string
	Interval    time.Duration
}

// NewOptions returns the default options.
func NewOptions() *Options {
	return &Options{
		KubeAPIQPS:         1000,
		KubeAPIBurst:       2000,
		SnapshotSyncs:      10,
		JobSetSyncs:        10,
		LifecycleSyncs:     20,
		ActiveDeadlineFrom: "creation",
		SaveLogs:           true,
		PreflightImage:     render.DefaultPreflightImage,
		BindAddress:        ":8080",
		Metrics:            metricsserver.Options{Secure: true, BindAddress: ":8443"},
		Webhook: WebhookOptions{
			Enabled:       true,
			BindAddress:   ":9443",
			CertLifetime:  90 * 24 * time.Hour,
			ShutdownDelay: 5 * time.Second,
		},
		Progress: ProgressOptions{BindAddress: ":9444", Interval: progress.DefaultInterval},
		LeaderElection: leader.Config{
			LeaderElect:       true,
			LeaseDuration:     metav1.Duration{Duration: 15 * time.Second},
			RenewDeadline:     metav1.Duration{Duration: 10 * time.Second},
			RetryPeriod:       metav1.Duration{Duration: 2 * time.Second},
			ResourceLock:      resourcelock.LeasesResourceLock,
			ResourceName:      name,
			ResourceNamespace: defaultNamespace,
		},
		Logs: logsapi.NewLoggingConfiguration(),
	}
}

// Flags returns the flags, grouped into the sections of --help.
func (o *Options) Flags() cliflag.NamedFlagSets {
	var sections cliflag.NamedFlagSets
	fs := sections.FlagSet("connection")
	fs.StringVar(&o.Kubeconfig, "kubeconfig", o.Kubeconfig,
		"Path to a kubeconfig file. Defaults to $KUBECONFIG, and then to the in-cluster configuration.")
	fs.StringVar(&o.Context, "context", o.Context,
		"Name of the kubeconfig context to use. Defaults to the current context. Requires --kubeconfig or $KUBECONFIG.")
	fs.Float32Var(&o.KubeAPIQPS, "kube-api-qps", o.KubeAPIQPS,
		"Maximum requests per second from all controllers to the API server. Events, leader election and the HTTP servers use separate rate limiters.")
	fs.Int32Var(&o.KubeAPIBurst, "kube-api-burst", o.KubeAPIBurst, "Maximum burst of requests to the API server.")

	fs = sections.FlagSet("controllers")
	fs.Int32Var(&o.SnapshotSyncs, "concurrent-snapshot-syncs", o.SnapshotSyncs, "Number of workers that create runtime snapshots.")
	fs.Int32Var(&o.JobSetSyncs, "concurrent-jobset-syncs", o.JobSetSyncs, "Number of workers that sync JobSets and TrainJob status.")
	fs.Int32Var(&o.LifecycleSyncs, "concurrent-lifecycle-syncs", o.LifecycleSyncs,
		"Number of workers for each lifecycle queue (active deadline and TTL).")
	fs.StringVar(&o.WatchNamespace, "watch-namespace", o.WatchNamespace,
		"If set, the controller watches only this namespace. Defaults to all namespaces. Must be the same on all replicas.")
	fs.StringSliceVar(&o.ExternalRuntimeKinds, "external-runtime-kinds", o.ExternalRuntimeKinds,
		"Comma-separated list of external runtime kinds, such as SlurmRuntime.slurm.example.com. "+
			"The controller snapshots these runtimes and delegates their TrainJobs to an external controller.")
	fs.StringVar(&o.ActiveDeadlineFrom, "active-deadline-from", o.ActiveDeadlineFrom,
		"Start time for activeDeadlineSeconds. One of: creation (includes time spent suspended), resume (the timer is reset on "+
			"each resume). Applies only to new TrainJobs.")
	fs.BoolVar(&o.SaveLogs, "save-logs", o.SaveLogs,
		"If true, save the end of the log of each failed attempt in a ConfigMap. Requires permission to get pods and pods/log.")
	fs.StringVar(&o.PreflightImage, "preflight-image", o.PreflightImage,
		"Image that contains the preflight binary, for runtimes whose preflight container specifies no image. Applies to new JobSets.")

	fs = sections.FlagSet("serving")
	fs.StringVar(&o.BindAddress, "bind-address", o.BindAddress,
		"Address (host:port) on which to serve /healthz and /readyz. Set to 0 to disable these endpoints.")
	o.Metrics.AddFlags(fs)
	fs.BoolVar(&o.Profiling, "profiling", o.Profiling, "Serve /debug/pprof on --bind-address, without authentication.")

	fs = sections.FlagSet("webhook")
	fs.BoolVar(&o.Webhook.Enabled, "webhook", o.Webhook.Enabled,
		"Serve the admission webhooks. If disabled, validation errors are reported in the TrainJob status instead of at admission.")
	fs.StringVar(&o.Webhook.BindAddress, "webhook-bind-address", o.Webhook.BindAddress,
		"Address (host:port) that the webhook server binds to.")
	fs.StringVar(&o.Webhook.CertDir, "webhook-cert-dir", o.Webhook.CertDir,
		"Directory containing tls.crt, tls.key and optionally ca.crt, for example from cert-manager. "+
			"The files are reloaded when they change. By default, the controller manages its own CA and certificates.")
	fs.StringVar(&o.Webhook.ClientCAFile, "webhook-client-ca-file", o.Webhook.ClientCAFile,
		"Path to a PEM-encoded CA bundle, which is read at startup. If set, the webhook server accepts only clients with "+
			"a certificate from these CAs. The API server must be configured to present one.")
	fs.StringVar(&o.Webhook.Namespace, "webhook-namespace", o.Webhook.Namespace,
		"Namespace of the controller's Services and CA Secret. Defaults to the pod's namespace, or "+defaultNamespace+" outside a cluster.")
	fs.StringSliceVar(&o.Webhook.ExtraSANs, "webhook-extra-sans", o.Webhook.ExtraSANs,
		"Additional DNS names and IP addresses for the generated certificate. Use this if the webhook configurations specify a URL.")
	fs.DurationVar(&o.Webhook.ShutdownDelay, "webhook-shutdown-delay", o.Webhook.ShutdownDelay,
		"How long to keep serving webhooks after SIGTERM, so that the pod can be removed from the Service endpoints first.")

	fs = sections.FlagSet("progress")
	fs.BoolVar(&o.Progress.Enabled, "progress-server", o.Progress.Enabled,
		"Accept progress reports from training pods. Requires --webhook and the RBAC rules in artifacts/rbac/progress. "+
			"See docs/tasks/clients.md#report-training-progress. Must be the same on all replicas.")
	fs.StringVar(&o.Progress.BindAddress, "progress-bind-address", o.Progress.BindAddress,
		"Address (host:port) that the progress server binds to.")
	fs.StringVar(&o.Progress.URL, "progress-url", o.Progress.URL,
		"URL that the pods of new TrainJobs use to reach the progress server. Defaults to https://"+progressService+".NAMESPACE.svc.")
	fs.DurationVar(&o.Progress.Interval, "progress-interval", o.Progress.Interval,
		"Minimum interval between progress updates to a TrainJob's status. Must be at least 1s. "+
			"The first and last reports are written immediately.")

	configoptions.BindLeaderElectionFlags(&o.LeaderElection, sections.FlagSet("leader election"))

	fs = sections.FlagSet("logs")
	logsapi.AddFlags(o.Logs, fs)
	fs.VisitAll(func(f *pflag.Flag) { // alpha flags require a feature gate that is not exposed
		f.Hidden = strings.HasSuffix(f.Name, "-split-stream") || strings.HasSuffix(f.Name, "-info-buffer-size")
	})

	fs = sections.FlagSet("global")
	globalflag.AddGlobalFlags(fs, name, logs.SkipLoggingConfigurationFlags())
	fs.Bool("version", false, "Print the version and exit.") // handled by cobra
	return sections
}

// Validate returns an error that lists every invalid flag.
func (o *Options) Validate() error {
	errs := append(leader.Validate(o.LeaderElection), o.Metrics.Validate())
	check := func(valid bool, flag string, value any, message string) {
		if !valid {
			errs = append(errs, fmt.Errorf("invalid --%s %q: %s", flag, fmt.Sprint(value), message))
		}
	}
	isNamespace := func(s string) bool { return s == "" || len(validation.IsDNS1123Label(s)) == 0 }

	check(o.Context == "" || usesKubeconfig(o), "context", o.Context,
		"requires --kubeconfig or $KUBECONFIG, because the controller does not read ~/.kube/config")
	check(o.KubeAPIQPS > 0 && o.KubeAPIQPS <= math.MaxFloat32, "kube-api-qps", o.KubeAPIQPS, "must be a positive number")
	check(o.KubeAPIBurst > 0, "kube-api-burst", o.KubeAPIBurst, "must be at least 1")
	check(o.SnapshotSyncs > 0, "concurrent-snapshot-syncs", o.SnapshotSyncs, "must be at least 1")
	check(o.JobSetSyncs > 0, "concurrent-jobset-syncs", o.JobSetSyncs, "must be at least 1")
	check(o.LifecycleSyncs > 0, "concurrent-lifecycle-syncs", o.LifecycleSyncs, "must be at least 1")
	check(isNamespace(o.WatchNamespace), "watch-namespace", o.WatchNamespace, "must be a valid namespace name")
	for _, entry := range o.ExternalRuntimeKinds {
		kind := schema.ParseGroupKind(entry)
		check(isValidKind(kind), "external-runtime-kinds", entry, "must be in the format Kind.group, such as SlurmRuntime.slurm.example.com")
		check(!trainjob.IsBuiltInRuntimeKind(kind) && kind != trainjob.Kind, "external-runtime-kinds", entry, "must not be a built-in runtime kind")
	}
	check(deadlineFromValues[o.ActiveDeadlineFrom] != "", "active-deadline-from", o.ActiveDeadlineFrom, "must be creation or resume")
	check(o.PreflightImage != "" && !strings.ContainsFunc(o.PreflightImage, unicode.IsSpace),
		"preflight-image", o.PreflightImage, "must be an image reference, such as example.com/preflight:v1")
	check(o.BindAddress == "0" || httpserver.IsAddress(o.BindAddress), "bind-address", o.BindAddress, "must be host:port, such as :8080, or 0")
	check(!o.Profiling || o.BindAddress != "0", "profiling", o.Profiling, "requires a --bind-address")

	if w := o.Webhook; w.Enabled {
		check(httpserver.IsAddress(w.BindAddress), "webhook-bind-address", w.BindAddress, "must be host:port, such as :9443")
		check(isNamespace(w.Namespace), "webhook-namespace", w.Namespace, "must be a valid namespace name")
		for _, host := range w.ExtraSANs {
			check(net.ParseIP(host) != nil || len(validation.IsDNS1123Subdomain(strings.TrimPrefix(host, "*."))) == 0,
				"webhook-extra-sans", host, "must be a DNS name or an IP address")
		}
		check(w.ShutdownDelay >= 0, "webhook-shutdown-delay", w.ShutdownDelay, "must not be negative")
	}
	if p := o.Progress; p.Enabled {
		check(o.Webhook.Enabled, "progress-server", p.Enabled, "requires --webhook, because the servers share a certificate")
		check(httpserver.IsAddress(p.BindAddress), "progress-bind-address", p.BindAddress, "must be host:port, such as :9444")
		check(o.progressURL() != nil, "progress-url", p.URL, "must be https://HOST or https://HOST:PORT")
		check(p.Interval >= time.Second, "progress-interval", p.Interval, "must be at least 1s")
	}
	return errors.Join(errs...)
}

// isValidKind reports whether kind is a valid CRD kind. Kinds are case-sensitive, so a lowercase
// kind would never match.
func isValidKind(kind schema.GroupKind) bool {
	lower := strings.ToLower(kind.Kind)
	return len(validation.IsDNS1035Label(lower)) == 0 && kind.Kind[0] != lower[0] && len(validation.IsDNS1123Subdomain(kind.Group)) == 0
}

func (o *Options) externalKinds() sets.Set[schema.GroupKind] {
	kinds := sets.New[schema.GroupKind]()
	for _, entry := range o.ExternalRuntimeKinds {
		kinds.Insert(schema.ParseGroupKind(entry))
	}
	return kinds
}

// namespace returns the namespace of the controller's Services and CA Secret.
func (o *Options) namespace() string {
	if o.Webhook.Namespace != "" {
		return o.Webhook.Namespace
	}
	if data, err := os.ReadFile("/var/run/secrets/kubernetes.io/serviceaccount/namespace"); err == nil {
		return strings.TrimSpace(string(data))
	}
	return defaultNamespace
}

// progressURL returns the base URL of the progress server, or nil if --progress-url is invalid.
func (o *Options) progressURL() *url.URL {
	if o.Progress.URL == "" {
		return &url.URL{Scheme: "https", Host: progressService + "." + o.namespace() + ".svc"}
	}
	u, err := url.Parse(strings.TrimRight(o.Progress.URL, "/"))
	if err != nil || u.Hostname() == "" || *u != (url.URL{Scheme: "https", Host: u.Host}) {
		return nil
	}
	return u
}
