package cluster

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

// Names of the ports that components listen on.
const (
	etcdPort          = "etcd"
	etcdPeerPort      = "etcd-peer"
	apiPort           = "kube-apiserver"
	controllersPort   = "kube-controller-manager"
	schedulerPort     = "kube-scheduler"
	jobSetHealthPort  = "jobset-health"
	jobSetWebhookPort = "jobset-webhook"
	kueueHealthPort   = "kueue-health"
	kueueWebhookPort  = "kueue-webhook"
	kubeletPort       = "kwok-kubelet"
)

// definition describes how to run a component.
type definition struct {
	ports []string
	// user and groups are the identity in the component's kubeconfig. If user is empty, no kubeconfig is written.
	user   string
	groups []string
	// prepare runs before the component starts, for example to write its configuration.
	prepare func(context.Context, *Cluster) error
	args    func(*Cluster) []string
	// ready is polled until it returns nil. The last error is reported on timeout.
	ready func(context.Context, *Cluster) error
}

var definitions = map[Component]definition{
	Etcd: {
		ports: []string{etcdPort, etcdPeerPort},
		args:  etcdArgs,
		ready: etcdReady,
	},
	APIServer: {
		ports:   []string{apiPort},
		prepare: prepareAPIServer,
		args:    apiServerArgs,
		ready:   func(ctx context.Context, c *Cluster) error { return c.get(ctx, c.server()+"/readyz") },
	},
	ControllerManager: {
		ports: []string{controllersPort},
		user:  "system:kube-controller-manager",
		args:  controllerManagerArgs,
		ready: controllerManagerReady,
	},
	Scheduler: {
		ports: []string{schedulerPort},
		user:  "system:kube-scheduler",
		args:  schedulerArgs,
		ready: func(ctx context.Context, c *Cluster) error {
			return c.get(ctx, c.url("https", schedulerPort)+"/readyz")
		},
	},
	JobSet: {
		ports: []string{jobSetHealthPort, jobSetWebhookPort},
		// Use a dedicated user so that the JobSet controller's requests can be identified in the audit log.
		user: "jobset-controller", groups: []string{adminGroup},
		prepare: writeJobSetConfig,
		args:    jobSetArgs,
		ready:   jobSetReady,
	},
	Kueue: {
		ports: kueuePorts,
		user:  "kueue", groups: []string{adminGroup},
		prepare: prepareKueue,
		args:    kueueArgs,
		ready:   kueueReady,
	},
	Kwok: {
		ports: []string{kubeletPort},
		user:  "kwok", groups: []string{adminGroup},
		prepare: prepareNodes,
		args:    kwokArgs,
		ready:   nodesReady,
	},
}

func etcdArgs(c *Cluster) []string {
	client := c.url("http", etcdPort)
	return []string{
		"--name=" + c.etcdName(),
		"--data-dir=" + c.path("etcd"),
		"--listen-client-urls=" + client,
		"--advertise-client-urls=" + client,
		"--listen-peer-urls=" + c.url("http", etcdPeerPort),
		"--log-level=warn",
		"--quota-backend-bytes=8589934592",
		// Test clusters do not need durability.
		"--unsafe-no-fsync",
		// A short election timeout speeds up the startup of a single-member etcd cluster.
		"--heartbeat-interval=50", "--election-timeout=250",
	}
}

// etcdName returns a name that is unique on this machine, so that etcdReady can detect whether another etcd instance is
// using the port.
func (c *Cluster) etcdName() string {
	return fmt.Sprintf("etcd-%x", sha256.Sum256([]byte(c.dir)))
}

func etcdReady(ctx context.Context, c *Cluster) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url("http", etcdPort)+"/v3/cluster/member/list", strings.NewReader("{}"))
	if err != nil {
		return err
	}
	body, err := fetch(http.DefaultClient, request)
	if err != nil {
		return err
	}
	var list struct {
		Members []struct{ Name string } `json:"members"`
	}
	if err := json.Unmarshal(body, &list); err != nil {
		return fmt.Errorf("failed to decode the etcd member list: %w", err)
	}
	if len(list.Members) != 1 || list.Members[0].Name != c.etcdName() {
		return fmt.Errorf("another etcd is listening on port %d: %w", c.port(etcdPort), errPortInUse)
	}
	return c.get(ctx, c.url("http", etcdPort)+"/health")
}

func apiServerArgs(c *Cluster) []string {
	args := []string{
		"--etcd-servers=" + c.url("http", etcdPort),
		fmt.Sprintf("--secure-port=%d", c.port(apiPort)),
		"--tls-cert-file=" + c.pki("tls.crt"),
		"--tls-private-key-file=" + c.pki("tls.key"),
		"--client-ca-file=" + c.pki("ca.crt"),
		"--service-account-key-file=" + c.pki("sa.pub"),
		"--service-account-signing-key-file=" + c.pki("sa.key"),
		"--service-account-issuer=https://kubernetes.default.svc",
		"--allow-privileged=true",
		// Node names are not resolvable through DNS.
		"--kubelet-preferred-address-types=InternalIP",
	}
	args = append(args, c.apiServerAccessArgs()...)
	if c.opts.EnforceOwnerReferences {
		args = append(args, "--enable-admission-plugins=OwnerReferencesPermissionEnforcement")
	}
	if c.opts.Cloud {
		args = append(args, "--enable-admission-plugins=ExtendedResourceToleration")
	}
	if c.bin.isPrebuilt(Etcd) {
		// Streaming lists fail with etcd older than 3.4.31. Clients fall back to regular lists if the feature is disabled.
		args = append(args, "--feature-gates=WatchList=false")
	}
	if c.opts.AuditLog {
		args = append(args,
			"--audit-policy-file="+c.path(auditPolicyFile),
			"--audit-log-path="+c.auditFile(),
			"--audit-log-maxsize=4096", // megabytes: log rotation would cause AuditEvents to miss events
		)
	}
	args = append(args, boolMapFlag("--feature-gates", c.opts.FeatureGates)...)
	args = append(args, boolMapFlag("--runtime-config", c.opts.RuntimeConfig)...)
	return append(args, c.opts.APIServerFlags...)
}

// boolMapFlag formats a flag as a list of NAME=true|false pairs. It returns nil if values is empty.
func boolMapFlag(flag string, values map[string]bool) []string {
	if len(values) == 0 {
		return nil
	}
	var list []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		list = append(list, fmt.Sprintf("%s=%t", name, values[name]))
	}
	return []string{flag + "=" + strings.Join(list, ",")}
}

// apiServerAccessArgs returns the API server's network and authorization flags.
func (c *Cluster) apiServerAccessArgs() []string {
	if c.opts.Address == "" {
		args := []string{
			"--bind-address=127.0.0.1",
			"--advertise-address=127.0.0.1",
			// No pod needs the kubernetes Service, and Endpoints cannot contain a loopback address.
			"--endpoint-reconciler-type=none",
			// The API server dials the address of a webhook's Service. Nothing serves it, and any other range is routed off the machine.
			"--service-cluster-ip-range=127.96.0.0/24",
			"--authorization-mode=RBAC",
		}
		if !c.opts.ServiceAccountAdmission {
			args = append(args, "--disable-admission-plugins=ServiceAccount")
		}
		return args
	}
	var serviceNetworks []string
	for _, network := range c.opts.ServiceNetworks {
		serviceNetworks = append(serviceNetworks, network.String())
	}
	return []string{
		"--bind-address=0.0.0.0", // Go listens on both IP families for this address.
		"--advertise-address=" + c.opts.Address,
		"--service-cluster-ip-range=" + strings.Join(serviceNetworks, ","),
		"--authorization-mode=Node,RBAC",
		"--enable-admission-plugins=NodeRestriction",
		"--kubelet-client-certificate=" + c.pki("kubelet-client.crt"),
		"--kubelet-client-key=" + c.pki("kubelet-client.key"),
	}
}

// prepareAPIServer writes the audit policy and, for clusters with real nodes, the API server's kubelet
// client certificate.
func prepareAPIServer(ctx context.Context, c *Cluster) error {
	if err := writeAuditPolicy(ctx, c); err != nil || c.opts.Address == "" {
		return err
	}
	client, err := c.ca.client("kube-apiserver-kubelet-client", adminGroup)
	if err != nil {
		return err
	}
	return errors.Join(writeFile(c.pki("kubelet-client.crt"), client.cert, 0o600), writeFile(c.pki("kubelet-client.key"), client.key, 0o600))
}

func controllerManagerArgs(c *Cluster) []string {
	args := []string{
		"--kubeconfig=" + c.kubeconfigPath(ControllerManager),
		"--bind-address=127.0.0.1",
		fmt.Sprintf("--secure-port=%d", c.port(controllersPort)),
		"--tls-cert-file=" + c.pki("tls.crt"),
		"--tls-private-key-file=" + c.pki("tls.key"),
		"--service-account-private-key-file=" + c.pki("sa.key"),
		"--root-ca-file=" + c.pki("ca.crt"),
		"--leader-elect=false",
		// Give each controller its own identity and permissions, as in production clusters.
		"--use-service-account-credentials=true",
		"--concurrent-job-syncs=20",
		"--kube-api-qps=500",
		"--kube-api-burst=1000",
		// Avoid marking nodes as unreachable when the machine is overloaded.
		"--node-monitor-grace-period=10m",
		// kube-controller-manager creates this directory, and the default is a system path.
		"--flex-volume-plugin-dir=" + c.path("volume-plugins"),
	}
	args = append(args, boolMapFlag("--feature-gates", c.opts.FeatureGates)...)
	return append(args, c.opts.ControllerManagerFlags...)
}

// controllerManagerReady checks for the default ServiceAccount, which indicates that the controllers are running.
func controllerManagerReady(ctx context.Context, c *Cluster) error {
	if err := c.get(ctx, c.url("https", controllersPort)+"/healthz"); err != nil {
		return err
	}
	client, err := kubernetes.NewForConfig(c.RESTConfig())
	if err != nil {
		return err
	}
	_, err = client.CoreV1().ServiceAccounts(metav1.NamespaceDefault).Get(ctx, "default", metav1.GetOptions{})
	return err
}

func schedulerArgs(c *Cluster) []string {
	return append([]string{
		"--kubeconfig=" + c.kubeconfigPath(Scheduler),
		"--bind-address=127.0.0.1",
		fmt.Sprintf("--secure-port=%d", c.port(schedulerPort)),
		"--tls-cert-file=" + c.pki("tls.crt"),
		"--tls-private-key-file=" + c.pki("tls.key"),
		"--leader-elect=false",
		"--kube-api-qps=500",
		"--kube-api-burst=1000",
	}, boolMapFlag("--feature-gates", c.opts.FeatureGates)...)
}

func kwokArgs(c *Cluster) []string {
	args := []string{
		"--kubeconfig=" + c.kubeconfigPath(Kwok),
		"--config=" + c.path(stagesFile),
		"--manage-nodes-with-annotation-selector=" + kwokNodeAnnotation + "=fake",
		"--cidr=10.244.0.0/16",
		"--node-ip=10.0.1.1",
		"--node-lease-duration-seconds=40",
	}
	if c.opts.PodLogs {
		args = append(args,
			"--config="+c.path(logsConfigFile),
			fmt.Sprintf("--node-port=%d", c.port(kubeletPort)),
			fmt.Sprintf("--server-address=127.0.0.1:%d", c.port(kubeletPort)),
		)
	}
	return args
}

// environment returns the components' environment. It omits inherited KUBE* and KWOK_* variables, which are
// meant for the code under test. For example, the cache mutation detector makes kube-controller-manager very slow. It also
// disables HTTP proxies, to which the API server would send its calls to a webhook's Service.
func (c *Cluster) environment() []string {
	env := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "KUBE") || strings.HasPrefix(variable, "KWOK_")
	})
	return append(append(env, c.opts.Environment...), "NO_PROXY=*", "KWOK_WORKDIR="+c.path("kwok"))
}

// get sends a GET request to url and returns an error unless the status is 200 OK. An HTTPS server must present a
// certificate from the cluster's CA.
func (c *Cluster) get(ctx context.Context, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	_, err = fetch(c.probe, request)
	return err
}

// newProbeClient returns the HTTP client for readiness checks. It trusts only the cluster's CA and authenticates
// as the administrator.
func newProbeClient(ca *certificateAuthority, admin *rest.Config) (*http.Client, error) {
	pool := x509.NewCertPool()
	pool.AddCert(ca.cert)
	certificate, err := tls.X509KeyPair(admin.CertData, admin.KeyData)
	if err != nil {
		return nil, fmt.Errorf("failed to load the admin certificate: %w", err)
	}
	return &http.Client{
		Timeout: 5 * time.Second,
		Transport: &http.Transport{
			MaxIdleConnsPerHost: 32, // avoid a TLS handshake for each concurrent auditBarrier call
			IdleConnTimeout:     10 * time.Second,
			TLSClientConfig:     &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{certificate}},
		},
	}, nil
}

func fetch(client *http.Client, request *http.Request) ([]byte, error) {
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", request.URL, err)
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s: %s", request.URL, response.Status, lastLines(string(bytes.TrimSpace(body)), 5))
	}
	return body, nil
}

func (c *Cluster) path(elem ...string) string {
	return filepath.Join(append([]string{c.dir}, elem...)...)
}

func (c *Cluster) pki(name string) string { return c.path("pki", name) }

func (c *Cluster) kubeconfigPath(name Component) string {
	return c.path("pki", string(name)+".kubeconfig")
}

// LogFile returns the path of a component's log.
func (c *Cluster) LogFile(name Component) string { return c.path("logs", string(name)+".log") }

func (c *Cluster) url(scheme, port string) string {
	return fmt.Sprintf("%s://127.0.0.1:%d", scheme, c.port(port))
}

// EtcdURL returns etcd's plaintext loopback URL. Writing to etcd directly is a fast way to create many objects.
func (c *Cluster) EtcdURL() string { return c.url("http", etcdPort) }

// server returns the API server URL to use in kubeconfig files.
func (c *Cluster) server() string {
	if c.opts.Address != "" {
		return "https://" + net.JoinHostPort(c.opts.Address, strconv.Itoa(c.port(apiPort)))
	}
	return c.url("https", apiPort)
}
