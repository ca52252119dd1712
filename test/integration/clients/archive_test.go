package clients

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/harness"
)

const account = "trainjob-history"

// archive is a running trainjob-history with a folder of its own.
type archive struct {
	*harness.Controller
	folder, page string
	client       *http.Client
}

// install applies the manifests, the pages for users and the logs included.
func install(t *testing.T) (args []string) {
	t.Helper()
	folder := t.TempDir()
	base, err := filepath.Rel(folder, filepath.Join(harness.SourceDir(), "artifacts", "history"))
	if err != nil {
		t.Fatal(err)
	}
	overlay := fmt.Sprintf("resources: [%[1]s]\ncomponents: [%[1]s/components/tls, %[1]s/components/logs]\n", base)
	if err := os.WriteFile(filepath.Join(folder, "kustomization.yaml"), []byte(overlay), 0o644); err != nil {
		t.Fatal(err)
	}
	env.Kubectl(t, "apply", "--validate=strict", "-k", folder)
	deployment, err := env.Core.AppsV1().Deployments(harness.SystemNamespace).Get(t.Context(), account, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return deployment.Spec.Template.Spec.Containers[0].Args
}

// start runs an archive as its Deployment would, in a folder that may hold one already.
func start(t *testing.T, folder string) *archive {
	t.Helper()
	program, err := harness.Program(t.Context(), "./cmd/trainjob-history", harness.Race)
	if err != nil {
		t.Fatal(err)
	}
	address, err := harness.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	a := &archive{folder: folder, page: address}
	a.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: certify(t, folder)}}, Timeout: time.Minute}
	var args []string
	for _, arg := range install(t) {
		arg = strings.ReplaceAll(strings.ReplaceAll(arg, "/data", folder), "/tls", folder)
		if arg != "--logging-format=json" && !strings.HasPrefix(arg, "--page-address") { // errors are looked for in text
			args = append(args, arg)
		}
	}
	kubeconfig := filepath.Join(folder, "kubeconfig")
	identify(t, kubeconfig)
	a.Controller, err = harness.LaunchController(program, kubeconfig, filepath.Join(folder, "log"), append(args, "--page-address="+a.page, "--write-interval=50ms")...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.stop(t) })
	if err := a.AwaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	return a
}

func (a *archive) stop(t *testing.T) {
	t.Helper()
	if a.Controller == nil {
		return
	}
	if err := a.Stop(); err != nil {
		t.Error(err)
	}
	troubles, err := harness.Troubles(a.LogFile)
	if err != nil || len(troubles) > 0 {
		t.Errorf("the archive's log (%v):\n%s", err, strings.Join(troubles, "\n"))
	}
	a.Controller = nil
}

// certify writes a certificate for this machine, and returns whom to trust.
func certify(t *testing.T, folder string) *x509.CertPool {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true,
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	written := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	for name, text := range map[string][]byte{"tls.crt": written, "tls.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})} {
		if err := os.WriteFile(filepath.Join(folder, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(written)
	return pool
}

// token of a ServiceAccount.
func token(t *testing.T, namespace, name string) string {
	t.Helper()
	request, err := env.Core.CoreV1().ServiceAccounts(namespace).CreateToken(t.Context(), name, &authenticationv1.TokenRequest{}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return request.Status.Token
}

// identify writes the kubeconfig of the archive's own ServiceAccount.
func identify(t *testing.T, path string) {
	t.Helper()
	config := clientcmdapi.NewConfig()
	config.Clusters["c"] = &clientcmdapi.Cluster{Server: env.Config.Host, CertificateAuthorityData: env.Config.CAData}
	config.AuthInfos["c"] = &clientcmdapi.AuthInfo{Token: token(t, harness.SystemNamespace, account)}
	config.Contexts["c"] = &clientcmdapi.Context{Cluster: "c", AuthInfo: "c"}
	config.CurrentContext = "c"
	if err := clientcmd.WriteToFile(*config, path); err != nil {
		t.Fatal(err)
	}
}

// ask the archive as the owner of a token, nobody if that is "".
func (a *archive) ask(ctx context.Context, token, path string) (code int, body []byte, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+a.page+path, http.NoBody)
	if err != nil {
		return 0, nil, err
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := a.client.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	return response.StatusCode, bytes.TrimSpace(body), err
}

// awaitLife waits until the archive tells of a job what a test wants to hear.
func (a *archive) awaitLife(t *testing.T, token, namespace, name string, missing func(*history.Life) string) *history.Life {
	t.Helper()
	var life *history.Life
	harness.Eventually(t, harness.Soon, func() string {
		code, body, err := a.ask(t.Context(), token, "/api/v1/namespaces/"+namespace+"/jobs/"+name)
		if err != nil || code != http.StatusOK {
			return fmt.Sprintf("%d %s (%v)", code, body, err)
		}
		life = &history.Life{}
		if err := json.Unmarshal(body, life); err != nil {
			t.Fatal(err)
		}
		return missing(life)
	})
	return life
}
